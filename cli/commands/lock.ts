import { LockSession } from '../../src/client/locks/lock-session.js';
import { createLockClient } from '../../src/client/locks/lock-client.js';
import { LOCK_TTL_MS, locked } from '../../src/contract/lock-retry.js';
import { keepConnected } from '../client.js';
import { type CommandModule, getArgument, getRestArguments, parseTtlOption } from '../command.js';
import { getSignalExitCode, FORWARDED_SIGNALS, runWithLock } from '../lock/run-with-lock.js';
import { MAX_GRACE_MS } from '../lock/process-tree.js';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<name>', 'of the lock, 1 to 256 bytes'],
      ['<program...>', 'after --: what is run, and its arguments'],
    ],
    options: [
      ['--shared', 'hold it together with others who say so'],
      ['--if-available', 'do not wait while others hold it: exit code 4'],
      ['--wait <time>', 'give up after this time, such as 30s: exit code 4 (default: no limit)'],
      ['--ttl <time>', 'how long others wait when this command dies or is cut off (default: 10s)'],
    ],
    details: `Waits for the lock in a leader bucket, runs the program, and exits with its exit code. Signals are
forwarded. The program and its descendants get SIGTERM, and SIGKILL at most 2 s later, before the lock can
expire: when renewal fails (exit code 4), when this command is killed, and when the program exits and leaves
processes behind. A request that is already on its way can still arrive later. To be safe from that, pass the
fencing token in RUMEUR_FENCING_TOKEN to the resource, and let it reject tokens lower than the highest it has seen.`,
    examples: [
      'config1 lock backup -- ./backup.sh',
      'config1 lock deploy --wait 5m -- ./deploy.sh',
      'config1 lock report --if-available --ttl 30s -- make report',
    ],
  },

  async run(context) {
    const { session, options } = context;
    const name = getArgument(context, 0);
    const waiting = new AbortController();
    const { ttlMs = LOCK_TTL_MS } = parseTtlOption(context);
    const { ttlMs: timeoutMs } = parseTtlOption(context, 'wait');
    const client = await session.connect();
    const replyMs = session.options.timeoutMs;
    const locks = createLockClient(replyMs, async (event, own) => {
      const reply = await client.callWithin(
        replyMs + (own.timeoutMs ?? 0),
        event,
        name,
        session.eventOptions(own),
      );
      return reply.value;
    });
    const holder = new LockSession(locks, name, {
      ttlMs,
      timeoutMs,
      graceMs: Math.min(MAX_GRACE_MS, ttlMs / 5),
      mode: options['shared'] === true ? 'shared' : 'exclusive',
      ifAvailable: options['ifAvailable'] === true,
      signal: waiting.signal,
    });
    // A lock belongs to its id, not to a connection: it outlasts a restart of the peer, but not the end of the token.
    keepConnected(client, {
      onRefused: (refusal) => {
        waiting.abort(refusal);
        holder.close(refusal.message);
      },
    });
    for (const signal of FORWARDED_SIGNALS)
      process.on(signal, () => waiting.abort(getSignalExitCode(signal)));
    try {
      return await holder.hold((lock) =>
        lock
          ? runWithLock(lock, holder, getRestArguments(context, 1), waiting.signal)
          : Promise.reject(locked(name)),
      );
    } catch (reason) {
      if (typeof reason === 'number') return reason;
      throw reason;
    }
  },
};
