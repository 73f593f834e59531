import { LockAcquisition } from '../../src/client/locks/lock-acquisition.js';
import type { LockClient } from '../../src/client/locks/lock-client.js';
import { LOCK_TTL_MS, lockedError } from '../../src/contract/lock-retry.js';
import { type CommandModule, getArgument, getRestArguments, parseDurationOption } from '../command.js';
import { getSignalExitCode, FORWARDED_SIGNALS, runWithLock } from '../lock/run-with-lock.js';
import { MAX_GRACE_MS } from '../lock/process-tree.js';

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
    details: `Waits for the lock in a leader bucket, runs the program, and exits with the program's exit code.
      Signals are forwarded. The program and its descendants are stopped before the lock can expire, with
      SIGTERM and then SIGKILL at most 2 s later. This happens when renewal fails (exit code 4), when this
      command is killed, and when the program exits and leaves processes behind. A request that the program
      already sent can still arrive later. To guard against that, pass the fencing token in
      RUMEUR_FENCING_TOKEN to the resource, and make the resource reject tokens lower than the highest it has
      seen.`,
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
    let client = await cliSession.connect();
    const replyMs = cliSession.options.timeoutMs;
    const locks: LockClient = {
      retryMs: replyMs,
      async lock(request) {
        const lockOptions = { ...cliSession.eventOptions(), ...request };
        const waitMs = lockOptions.timeoutMs ?? 0;
        const { value } = await client.callWithin(replyMs + waitMs, 'lock', name, lockOptions);
        return value.fencingToken;
      },
      renew: (id) => client.callWithin(replyMs, 'renewLock', name, { ...cliSession.eventOptions(), id }),
      unlock: (id) => client.callWithin(replyMs, 'unlock', name, { ...cliSession.eventOptions(), id }),
    };
    const holder = new LockAcquisition(locks, name, {
      ttlMs,
      timeoutMs,
      graceMs: Math.min(MAX_GRACE_MS, ttlMs / GRACE_TTL_DIVISOR),
      mode: options['shared'] === true ? 'shared' : 'exclusive',
      ifAvailable: options['ifAvailable'] === true,
      signal: waiting.signal,
    });
    // A held lock is identified by its id and is not tied to the connection, so the holder can reconnect
    // to any peer of its cluster.
    await cliSession.keepConnected(client, {
      onReconnected: (connection) => {
        client = connection;
      },
      onRefused: (refusal) => {
        waiting.abort(refusal);
        holder.close(refusal.message);
      },
    });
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
  },
};
