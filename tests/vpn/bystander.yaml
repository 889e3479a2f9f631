# Deployed anew after each restart of the daemons, beside the cases.
services:
  app:
    extends: {file: services.yaml, service: published-app}
