import { expect, test } from 'vitest';
import { loadConfig } from '../../../src/gateway/config/load.ts';

function warned(text: string): string[] {
  return loadConfig({ text: { text, dialect: 'hocon' } }).warnings.map(({ key }) => key);
}

test.each([
  ['localhost', true],
  ['127.0.0.2', true],
  ['[::1]', true],
  ['127.example.org', false],
])('every warning of clear text agrees on whether %s is this machine', (host, isLocal) => {
  const keys = [
    ...warned(`tracing { url = "http://${host}:4318", headers { a = b } }`),
    ...warned(`auth.jwt { audience = a, jwks_url = "http://${host}/keys" }`),
    ...warned(`auth.ldap { url = "ldap://${host}", base_dn = "dc=a", start_tls = false }`),
  ];
  expect(keys).toEqual(isLocal ? [] : ['tracing.headers', 'auth.jwt.jwks_url', 'auth.ldap.start_tls']);
});
