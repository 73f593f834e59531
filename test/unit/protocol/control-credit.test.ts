import { expect, test } from '@jest/globals';
import type { LinkId } from '../../../src/model/base/ids.ts';
import { PUSH_WINDOW_BYTES } from '../../../src/protocol/limits.ts';
import { applyAck, type Link, openLink, tryAdmitControl } from '../../../src/protocol/link-state.ts';

function openFullLink(): Link {
  const link = openLink(1 as LinkId, 'in', 'remote', undefined, 0);
  link.flow.sent = 2 * PUSH_WINDOW_BYTES;
  return link;
}

const countAdmittedKibibytes = (link: Link): number =>
  Array.from({ length: 2_000 }).filter(() => tryAdmitControl(link, 1_024)).length;

test('a full link admits a burst of control messages, and then a quarter of what it delivers', () => {
  const link = openFullLink();
  expect(countAdmittedKibibytes(link)).toBe(1_024);
  applyAck(link, 40 * 1_024);
  expect(countAdmittedKibibytes(link)).toBe(10);
});

test('a large message may overdraw its credit, and leaves that of the small ones', () => {
  const link = openFullLink();
  expect(tryAdmitControl(link, 2 * 2 ** 20)).toBe(true);
  applyAck(link, 3 * 2 ** 20);
  expect(tryAdmitControl(link, 2 * 2 ** 20)).toBe(false);
  expect(countAdmittedKibibytes(link)).toBe(1_024);
});
