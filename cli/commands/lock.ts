import { LockAcquisition } from '../../src/client/locks/lock-acquisition.ts';
import type { LockClient } from '../../src/client/locks/lock-client.ts';
import { SleepDetector } from '../../src/client/locks/sleep-detector.ts';
import { LOCK_TTL_MS, lockedError } from '../../src/contract/lock-retry.ts';
import { type CommandModule, getArgument, getRestArguments, parseDurationOption } from '../command.ts';
import { getSignalExitCode, FORWARDED_SIGNALS, runWithLock } from '../lock/run-with-lock.ts';
import { MAX_GRACE_MS } from '../lock/process-tree.ts';
import type { Invoker } from '../../src/contract/invoker.ts';
import type { GlobalOptions } from '../cli-session.ts';
import type { EndpointPool } from '../../src/client/cluster/endpoint-pool.ts';
import { printDiagnostic } from '../output.ts';

/** The grace period between SIGTERM and SIGKILL is at most a fifth of the lock's TTL. */
const GRACE_TTL_DIVISOR = 5;

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<name>', 'the name of the lock, 1 to 256 bytes'],
      ['<program...>', 'the program and its arguments, after --'],
    ],
    options: [
      ['--shared', 'take a shared lock instead of an exclusive one'],
      ['--if-available', 'exit with code 4 instead of waiting if the lock is held'],
      ['--wait <time>', 'exit with code 4 after waiting this long, such as 30s (default: no limit)'],
      [
        '--ttl <time>',
        'how long the lock stays held if this command dies or loses its connection (default: 10s)',
      ],
    ],
    details: `Needs a leader bucket. Forwards signals, and exits with the program's exit code. The program and
      its descendants are stopped before the lock can expire, with SIGTERM and then SIGKILL at most 2 s later.
      This happens when renewal fails (exit code 4), when this command is killed, and when the program exits
      and leaves processes behind. A request can still arrive late, so send RUMEUR_FENCING_TOKEN with it, and
      make the resource reject tokens below the highest that it has seen.`,
    examples: [
      'leader1 lock backup -- ./backup.sh',
      'leader1 lock deploy --wait 5m -- ./deploy.sh',
      'leader1 lock report --if-available --ttl 30s -- make report',
    ],
  },

  async run(context) {
    const { cliSession, options } = context;
    const name = getArgument(context, 0);
    const waiting = new AbortController();
    const ttlMs = parseDurationOption(context, 'ttl') ?? LOCK_TTL_MS;
    const timeoutMs = parseDurationOption(context, 'wait');
    return cliSession.withInvoker(async (invoker, pool) => {
      const locks = createLockClient(invoker, name, cliSession.options);
      const holder = new LockAcquisition(locks, name, {
        ttlMs,
        timeoutMs,
        graceMs: Math.min(MAX_GRACE_MS, ttlMs / GRACE_TTL_DIVISOR),
        mode: options['shared'] === true ? 'shared' : 'exclusive',
        ifAvailable: options['ifAvailable'] === true,
        signal: waiting.signal,
      });
      void closeWhenRefused(pool, holder);
      for (const signal of FORWARDED_SIGNALS) {
        process.on(signal, () => waiting.abort(getSignalExitCode(signal)));
      }
      try {
        return await holder.hold((lock) => {
          if (!lock) return Promise.reject(lockedError(name));
          return runWithLock(lock, holder, getRestArguments(context, 1), waiting.signal);
        });
      } catch (reason) {
        // A signal aborts the wait with its exit code as the reason.
        if (typeof reason === 'number') return reason;
        throw reason;
      }
    });
  },
};

/** A revoked token stops the program at once, and not only at the next renewal. */
async function closeWhenRefused(pool: EndpointPool, holder: LockAcquisition): Promise<void> {
  while (!pool.isRefusedForGood) {
    if (pool.isClosed) return;
    await pool.whenChanged();
  }
  holder.close(pool.explainOutage());
}

const createLockClient = (
  invoker: Invoker,
  name: string,
  { bucket, timeoutMs }: GlobalOptions,
): LockClient => ({
  sleepDetector: new SleepDetector(),
  retryMs: timeoutMs,
  warn: ({ message, hint }) => printDiagnostic(hint === undefined ? message : `${message}: ${hint}`),
  async lock(request) {
    const { value } = await invoker.call('lock', [name], { bucket, ...request });
    return value.fencingToken;
  },
  renew: async (id) => invoker.call('renewLock', [name], { bucket, id }),
  unlock: async (id) => invoker.call('unlock', [name], { bucket, id }),
});
