client: redis
release: [redis-1, redis-2, redis-3]
