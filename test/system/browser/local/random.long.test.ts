/** The random check with every fault, and two controls which prove that it detects a broken design. */
import { expect, jest, test } from '@jest/globals';
import { closeAfterEach } from '../../../tools/close-after-each.ts';
import { OfflineFixture } from './offline-fixture.ts';
import {
  type CheckOptions,
  type CheckResult,
  DEVICE_FAULTS,
  PEER_FAULTS,
  RandomCheck,
} from './random-check.ts';
import { LEADER_BUCKET, LWW_BUCKET } from './secure-cluster.ts';
import type { Patch } from './site.ts';
import { listSeeds } from '../../../tools/seeds.ts';

/** The reply to an upload settles its writes, and the receipt in the feed does not. */
const SETTLE_BY_REPLY: Patch[] = [
  { file: 'settle.ts', from: 'rows.get(getReceiptKey(prefix, state))?.value', to: 'undefined' },
  { file: 'uploader.ts', from: 'import { getReceiptKey,', to: 'import { listSettled, getReceiptKey,' },
  {
    file: 'uploader.ts',
    from: 'await this.#waitForChange([upload.receipt]);',
    to: `await this.#waitForChange([upload.receipt]);
      await this.#options.state.commit((state) => {
        const settled = listSettled(listPending(state), upload.receipt.value);
        const deletedWrites = settled.filter(({ code }) => !code).map(({ id }) => id);
        return { writes: settled.filter(({ code }) => code), deletedWrites };
      });`,
  },
];
const ACCEPT_ANY_BUCKET: Patch[] = [{ file: 'download.ts', from: ", consistency: 'linearizable'", to: '' }];
/** A control has only the fault that exposes it, and that fault waits until it has had its effect. */
const CONTROL = { seed: listSeeds(1)[0] ?? 1, durationMs: 10_000, maxWaitMs: 30_000 };
const track = closeAfterEach();

jest.setTimeout(400_000);

async function runCheck(options: CheckOptions, patches: Patch[] = []): Promise<CheckResult> {
  const fixture = track(new OfflineFixture());
  await fixture.open({ patches });
  return new RandomCheck(fixture, options).run();
}

test.each(listSeeds(3))('random writes survive every fault (RUMEUR_SEED=%i)', async (seed) => {
  const { violations, appliedCount } = await runCheck({
    seed,
    bucket: LEADER_BUCKET,
    durationMs: 60_000,
    deviceFaults: DEVICE_FAULTS,
    peerFaults: PEER_FAULTS,
    maxWaitMs: 4000,
  });
  expect(violations).toEqual([]);
  expect(appliedCount).toBeGreaterThan(0);
});

test('control: without settling by receipt, a lost reply doubles a write', async () => {
  const options = {
    ...CONTROL,
    bucket: LEADER_BUCKET,
    deviceFaults: ['lost reply'],
    peerFaults: [],
  } as const;
  const { violations } = await runCheck(options, SETTLE_BY_REPLY);
  expect(violations).toContainEqual(expect.stringMatching(/^doubled: mark/));
});

test('control: in an lww bucket, a partition loses a write', async () => {
  const options = { ...CONTROL, bucket: LWW_BUCKET, deviceFaults: [], peerFaults: ['partition'] } as const;
  const { violations } = await runCheck(options, ACCEPT_ANY_BUCKET);
  expect(violations).toContainEqual(expect.stringMatching(/^lost: mark/));
});

test('a patch that does not apply fails the check', async () => {
  const patches = [{ file: 'download.ts', from: 'a text that the file lacks', to: '' }];
  await expect(track(new OfflineFixture()).open({ patches })).rejects.toThrow('a patch needs');
});
