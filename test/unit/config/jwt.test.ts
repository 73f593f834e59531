import { expect, test } from '@jest/globals';
import { parseConfig } from '../../../src/config/config.ts';

const VALID = { keyFile: 'app.pub', issuer: 'shop', audience: 'rumeur', grants: ['read carts:{sub}/*'] };
const parse = (jwt: object, security?: object) =>
  parseConfig({ port: 0, security: { jwt: { ...VALID, ...jwt }, ...security } });

test('security.jwt turns secure mode on', () => {
  expect(parse({}).security.mode).toBe('required');
  expect(() => parse({}, { mode: 'off' })).toThrow('with security.jwt');
});

test('security.jwt is refused in permissive mode, where anybody may read the keys of a user', () => {
  expect(() => parse({}, { mode: 'permissive' })).toThrow('expected "required" with security.jwt');
});

test.each([
  [['read,write carts:{sub}/*', 'read catalog:*']],
  [['write a:{sub}', 'write a:{sub}:*', 'read a:*']],
  [['write a:user-{sub}/*', 'write a:inbox/{sub}/*', 'read a:public/*']],
])('accepts the grants %j', (grants) => {
  expect(parse({ grants }).security.jwt?.grants).toEqual(grants);
});

test.each([
  [{ grants: ['read a:{sub}*'] }, 'a separator'],
  [{ grants: ['read a:{sub}-*'] }, 'a separator'],
  [{ grants: ['read a:{sub}%*'] }, 'a separator'],
  [{ grants: ['read a:{sub}/*', 'read a:%2Fpublic/*'] }, 'could give one subject'],
  [{ grants: ['read @topics:{sub}.*'] }, 'a separator'],
  [{ grants: ['read a:{sub}{sub}/*'] }, 'a separator'],
  [{ grants: ['read {sub}:*'] }, 'a read or write grant'],
  [{ grants: ['admin *:*'] }, 'a read or write grant'],
  [{ grants: ['read a:{sub}/*', 'read a:inbox/{sub}/*'] }, 'could give one subject'],
  [{ grants: ['write *:{sub}/*', 'read a:public/*'] }, 'could give one subject'],
  [{ grants: [] }, 'at least one grant'],
  [{ issuer: undefined }, 'issuer'],
  [{ audience: '' }, 'audience'],
  [{ keyFile: undefined }, 'neither'],
  [{ jwksUrl: 'https://shop.example/jwks' }, 'both'],
  [{ keyFile: undefined, jwksUrl: 'http://shop.example/jwks' }, 'an https:// URL'],
])('refuses %j', (jwt, problem) => {
  expect(() => parse(jwt)).toThrow(problem);
});
