server_name: example.test
report_stats: false
signing_key_path: /data/signing.key
media_store_path: /data/media_store
macaroon_secret_key: example
trusted_key_servers: []
enable_registration: true
enable_registration_without_verification: true
listeners:
  - port: 8008
    type: http
    resources: [{names: [client]}]
database:
  name: psycopg2
  args: {user: postgres, password: example, dbname: postgres, host: db}
  allow_unsafe_locale: true
