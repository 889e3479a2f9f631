#!/bin/sh
# The services that use this network must see the change.
echo "$OPENVPN_INTRANET office" >>/etc/hosts
