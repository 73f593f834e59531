import { describe, expect, test } from '@jest/globals';
import fc, { anyCharacter } from '../../tools/properties.ts';

import {
  createOriginCheck,
  MAX_HEADERS,
  type OriginCheckOptions,
} from '../../../src/net/http/origin-check.ts';

const options: OriginCheckOptions = {
  host: 'Box.lan',
  advertise: 'https://peer.example:8443',
  allowedHosts: ['other.example', 'ported.example:9000', 'dotted.example.'],
  allowedOrigins: [
    'https://app.example',
    'http://dev.example:5173/',
    'chrome-extension://AbCdEf',
    'null',
    '*',
  ],
};
const checkOrigin = createOriginCheck(options);
/**
 * Returns whether the check accepts a request with this `Host`. `more` holds extra header names and values.
 */
const isAccepted = (host: string, ...more: string[]): boolean => checkOrigin(['Host', host, ...more]).ok;

describe('Host', () => {
  test.each([
    'localhost',
    'localhost:3001',
    'LOCALHOST:3001',
    'localhost.:3001',
    'a.b.localhost:3001',
    '127.0.0.1:3001',
    '127.9.9.9',
    '[::1]:3001',
    '[::1]',
    '192.168.1.20:3001',
    '[fe80::1]:3001',
    '[::ffff:10.0.0.1]:3001',
    'box.lan:3001',
    'BOX.LAN.',
    'peer.example:3001',
    'other.example',
    'OTHER.EXAMPLE.:1',
    'ported.example:3001',
    'dotted.example',
  ])('accepts %s', (host) => {
    expect(checkOrigin(['Host', host])).toEqual({ ok: true });
  });

  test.each([
    'evil.example',
    'evil.example:3001',
    'localhost.evil.example',
    'evillocalhost',
    '127.0.0.1.evil.example',
    'other.example.evil.example',
    '2130706433',
    '0x7f000001',
    '127.1',
    '999.0.0.1',
    '',
    ' ',
    '.',
    ':3001',
    'localhost:',
    'localhost:port',
    'localhost:123456',
    'localhost:3001:3001',
    'localhost, evil.example',
    'evil.example@localhost',
    'localhost/evil.example',
    'localhost\u0000',
    'localhost\n',
    '::1',
    '[::1',
    '[evil.example]',
    '[127.0.0.1]',
    '*',
    'null',
  ])('rejects %j', (host) => {
    const anyText: unknown = expect.stringMatching(/./);
    expect(checkOrigin(['Host', host])).toEqual({ ok: false, reason: anyText, hint: anyText });
  });

  test('rejects a missing or duplicated header, even with equal values or different case', () => {
    expect(checkOrigin([]).ok).toBe(false);
    expect(checkOrigin(['Origin', 'http://localhost:3001']).ok).toBe(false);
    expect(checkOrigin(['Host', 'localhost', 'Host', 'localhost']).ok).toBe(false);
    expect(checkOrigin(['host', 'localhost', 'HOST', 'evil.example']).ok).toBe(false);
  });

  test('rejects unknown host names by default', () => {
    const plain = createOriginCheck({ host: '0.0.0.0' });
    expect(plain(['Host', 'localhost:1']).ok).toBe(true);
    expect(plain(['Host', '0.0.0.0:1']).ok).toBe(true);
    expect(plain(['Host', 'box.lan']).ok).toBe(false);
  });
});

describe('Origin', () => {
  test.each([
    ['localhost:3001', 'http://localhost:3001'],
    ['localhost:3001', 'HTTP://LOCALHOST:3001'],
    ['127.0.0.1', 'http://127.0.0.1'],
    ['127.0.0.1:80', 'http://127.0.0.1'],
    ['[::1]:3001', 'http://[::1]:3001'],
    ['localhost:3001', 'https://peer.example:8443'],
    ['peer.example:8443', 'https://peer.example:8443'],
    ['localhost:3001', 'https://app.example'],
    ['localhost:3001', 'https://app.example:443'],
    ['localhost:3001', 'http://dev.example:5173'],
    ['localhost:3001', 'chrome-extension://abcdef'],
  ])('accepts a request to %s from %s', (host, origin) => {
    expect(isAccepted(host, 'Origin', origin)).toBe(true);
  });

  test.each([
    ['localhost:3001', 'null'],
    ['localhost:3001', 'NULL'],
    ['localhost:3001', '*'],
    ['localhost:3001', ''],
    ['localhost:3001', 'http://localhost:3002'],
    ['localhost:3001', 'https://localhost:3001'],
    ['localhost:3001', 'http://127.0.0.1:3001'],
    ['localhost:3001', 'http://localhost'],
    ['localhost:3001', 'http://evil.example'],
    ['localhost:3001', 'http://app.example'],
    ['localhost:3001', 'https://app.example.evil.example'],
    ['localhost:3001', 'https://app.example@evil.example'],
    ['localhost:3001', 'http://localhost:3001/page'],
    ['localhost:3001', 'http://localhost:3001, http://evil.example'],
    ['localhost:3001', 'localhost:3001'],
    ['localhost:3001', 'file://'],
    ['localhost:3001', 'chrome-extension://other'],
  ])('rejects a request to %s from %j', (host, origin) => {
    expect(isAccepted(host, 'Origin', origin)).toBe(false);
  });

  test('rejects a duplicated header, even if both values are allowed', () => {
    const origin = ['Origin', 'http://localhost:3001'];
    expect(isAccepted('localhost:3001', ...origin, ...origin)).toBe(false);
  });

  test('rejects an unknown Host even with an allowed Origin', () => {
    expect(isAccepted('evil.example', 'Origin', 'https://app.example')).toBe(false);
    expect(isAccepted('evil.example', 'Origin', 'http://evil.example')).toBe(false);
  });
});

describe('browser requests without Origin', () => {
  const isAcceptedFrom = (site: string, ...more: string[]): boolean =>
    isAccepted('localhost:3001', 'Sec-Fetch-Site', site, ...more);

  test('accepts same-origin pages and URLs typed into the address bar, and rejects other sites', () => {
    expect(isAcceptedFrom('same-origin')).toBe(true);
    expect(isAcceptedFrom('none')).toBe(true);
    expect(isAcceptedFrom('same-site')).toBe(false);
    expect(isAcceptedFrom('cross-site')).toBe(false);
    expect(isAcceptedFrom('cross-site', 'Sec-Fetch-Mode', 'no-cors', 'Sec-Fetch-Dest', 'script')).toBe(false);
    expect(isAcceptedFrom('something-new')).toBe(false);
    expect(isAcceptedFrom('none', 'Sec-Fetch-Site', 'cross-site')).toBe(false);
  });

  test('accepts navigation by a link, and rejects an iframe', () => {
    expect(isAcceptedFrom('cross-site', 'Sec-Fetch-Mode', 'navigate', 'Sec-Fetch-Dest', 'document')).toBe(
      true,
    );
    expect(isAcceptedFrom('cross-site', 'Sec-Fetch-Mode', 'navigate', 'Sec-Fetch-Dest', 'iframe')).toBe(
      false,
    );
  });

  test('accepts a script tag on an allowed origin, based on its Referer', () => {
    expect(isAcceptedFrom('cross-site', 'Referer', 'https://app.example/some/page')).toBe(true);
    expect(isAcceptedFrom('cross-site', 'Referer', 'https://evil.example/https://app.example')).toBe(false);
    expect(isAcceptedFrom('cross-site', 'Referer', 'about:blank')).toBe(false);
    expect(isAcceptedFrom('cross-site', 'Referer', 'nonsense')).toBe(false);
  });
});

test('rejects a request with too many headers, because further headers may have been dropped unseen', () => {
  const filler = (count: number): string[] => Array.from({ length: count }, (_, i) => [`x-${i}`, '1']).flat();
  expect(checkOrigin(['Host', 'localhost', ...filler(MAX_HEADERS - 1)]).ok).toBe(true);
  expect(checkOrigin(['Host', 'localhost', ...filler(MAX_HEADERS)]).ok).toBe(false);
});

test('never throws and never accepts an unknown origin, for any headers', async () => {
  const name = fc.constantFrom('Host', 'Origin', 'Sec-Fetch-Site', 'Referer', 'X');
  const value = fc.oneof(
    fc.string({ unit: anyCharacter }),
    fc.webUrl(),
    fc.domain(),
    fc.constant('localhost'),
  );
  await fc.assert(
    fc.property(fc.array(fc.tuple(name, value)), (headers) => {
      const origins = headers.filter(([key]) => key === 'Origin');
      const result = checkOrigin(headers.flat());
      const allowed = new Set(['https://app.example', 'http://localhost', 'https://peer.example:8443']);
      const namesHost = (origin: string) =>
        headers.some(([key, host]) => key === 'Host' && origin.includes(host));
      const hasUnknownOrigin = origins.some(([, origin]) => !allowed.has(origin) && !namesHost(origin));
      if (hasUnknownOrigin) expect(result.ok).toBe(false);
    }),
  );
});
