vcl 4.1;

backend default {
    .host = "web";
}

acl purgers {
    "web";
}

sub vcl_recv {
    if (req.method == "PURGE") {
        if (client.ip !~ purgers) {
            return (synth(405, client.ip + " may not purge"));
        }
        return (purge);
    }
}
