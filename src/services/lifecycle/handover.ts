import { RumeurError } from '../../model/base/errors.js';
import type { Engine } from '../../runtime/replica-engine-interface.js';

/**
 * Waits until other members have the writes of this peer on disk. The caller must refuse new writes first.
 * @param members which members may confirm a write by an earlier announcement. `linked` excludes offline
 *   members, which may never return.
 * @throws RumeurError `QUORUM_NOT_REACHED`, with the number of unconfirmed writes in `details.atRisk`
 */
export async function handOver(engine: Engine, members: 'all' | 'linked', withinMs: number): Promise<void> {
  await engine.whenApplied();
  const counts = await Promise.all(
    engine.inspector.listUnannouncedWrites(members).map(async ({ bucket, dots }) => {
      // This peer no longer acknowledges writes, so the one acknowledgement comes from another member.
      const request = { kind: 'confirm', bucket, dots, wanted: 1, withinMs } as const;
      const reply = engine.failure ? undefined : await engine.request(request).catch(() => undefined);
      return reply?.isReached ? 0 : dots.count();
    }),
  );
  const atRisk = counts.reduce((sum, count) => sum + count, 0);
  if (atRisk === 0) return;
  throw new RumeurError(
    'QUORUM_NOT_REACHED',
    `handover failed: no permanent member has confirmed ${atRisk} ${atRisk === 1 ? 'write' : 'writes'} of this peer`,
    {
      hint: 'these writes may exist only at this peer. If it stores its data on disk, keep the data directory, and run the peer until it reaches a permanent member',
      details: { atRisk },
    },
  );
}
