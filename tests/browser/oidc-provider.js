// Runs oidc-provider for providers.py, in the directory with its settings.
/* global process, require */

const { createPrivateKey } = require('node:crypto');
const { appendFileSync, readFileSync } = require('node:fs');
const { createServer } = require('node:https');

const { url, address, port, cert, key, client, lifetime } = JSON.parse(readFileSync('settings.json'));
// They change while it runs.
const people = () => JSON.parse(readFileSync('people.json'));
const record = (...tokens) => appendFileSync('tokens', `${tokens.join('\n')}\n`);

import(require.resolve('oidc-provider', { paths: [process.env.OIDC_PROVIDER] })).then(({ default: Provider }) => {
  const provider = new Provider(url, {
    clients: [client],
    jwks: { keys: [createPrivateKey(readFileSync('signing.key')).export({ format: 'jwk' })] },
    claims: { email: ['email', 'email_verified'], profile: ['name', 'preferred_username'], groups: ['groups'] },
    findAccount: (_, sub) => people()[sub] && { accountId: sub, claims: () => ({ sub, preferred_username: sub, ...people()[sub] }) },
    // Each refresh token then works once, and a second use revokes its successors.
    ...(lifetime && { ttl: { AccessToken: lifetime }, rotateRefreshToken: true }),
  });
  provider.on('authorization_code.saved', (code) => record(code.jti));
  provider.on('grant.success', ({ body }) => record(body.access_token, body.id_token, body.refresh_token));
  // Its responses do not say what was wrong.
  for (const event of ['server_error', 'authorization.error', 'grant.error', 'userinfo.error']) {
    provider.on(event, (_, error) => console.error(event, error.error_detail ?? error));
  }
  createServer({ cert: readFileSync(cert), key: readFileSync(key) }, provider.callback()).listen(port, address);
});
