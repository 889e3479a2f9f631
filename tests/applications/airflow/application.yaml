client: debian
release: [webserver, scheduler, worker, triggerer]
