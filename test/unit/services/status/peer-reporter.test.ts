import { expect, test } from '@jest/globals';
import type { PeerState } from '../../../../src/contract/schemas/status.ts';
import type { PeerReport } from '../../../../src/contract/types/peer-report.ts';
import type { StatusSnapshot } from '../../../../src/reporting/snapshot/status-snapshot.ts';
import { PeerReporter } from '../../../../src/services/status/peer-reporter.ts';

/** Returns the report of a peer that knows 98 live peers without a link, and then one neighbour. */
function createReport(neighbourState: PeerState): PeerReport {
  const others = Array.from({ length: 98 }, (_, i) => ({ id: `n${i}`, url: `http://n${i}`, state: 'alive' }));
  const rows = [...others, { id: 'neighbour', url: 'http://neighbour', state: neighbourState }];
  const snapshot = {
    self: { name: 'one' },
    readiness: {},
    overlay: { peers: rows, isPartialView: true },
    placement: { getLabels: () => ({}), catalog: { list: () => [] } },
    leaderships: new Map(),
  } as unknown as StatusSnapshot;
  const reporter = new PeerReporter(() => snapshot);
  return reporter.report({ isAllowed: () => true }, true);
}

test('a peer reaches the live members through a neighbour', () => {
  expect(createReport('connected')).toMatchObject({ known: 100, reachable: 100 });
});

test('a peer without a responsive neighbour reaches only itself', () => {
  expect(createReport('suspect')).toMatchObject({ known: 100, reachable: 1 });
});

test('a report that cannot list all peers lists the neighbours', () => {
  expect(createReport('connected').peers?.[0]?.id).toBe('neighbour');
});

test('clients can discover every peer of a large cluster', () => {
  const listed = Array.from({ length: 100 }, () => createReport('connected').peers ?? []);
  const ids = new Set(listed.flat().map(({ id }) => id));
  expect(ids.size).toBe(99);
});
