import { Holder } from '../../src/api/leader/holder.js';
import { type Grant, type LockDoor, locked } from '../../src/api/leader/lock-door.js';
import type { PeerClient } from '../client.js';
import { type CommandModule, required, rest } from '../command.js';
import { exitCodeBy, PASSED_ON, runGuarded } from '../guarded.js';
import type { Session } from '../session.js';
import { ttlOption } from '../ttl.js';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<name>', 'of the lock, 1 to 256 bytes'],
      ['<program...>', 'after --: what is run, and its arguments'],
    ],
    options: [
      ['--shared', 'hold it together with others who say so'],
      ['--if-available', 'do not wait while others hold it: exit code 4'],
      ['--ttl <time>', 'how long others wait when this command dies or is cut off (default: 10s)'],
    ],
    details: `Waits for the lock, in a bucket with a leader, and ends with the exit code of the program. Signals are passed on. When the
lock may be lost the program gets SIGTERM, after 2 s SIGKILL, and the exit code is 4. No lock can keep a program that was
stopped, or has outlived this command, from acting after another one has got it. Only the number in RUMEUR_LOCK_TOKEN can: it
rises with each holder, so let what is guarded refuse one that is lower than any it has seen.`,
    examples: [
      'config1 lock backup -- ./backup.sh',
      'config1 lock report --if-available --ttl 30s -- make report',
    ],
  },

  async run(context) {
    const { session, options } = context;
    const name = required(context, 0);
    const waiting = new AbortController();
    const client = await session.connect({ reconnect: true });
    const holder = new Holder(doorOf(session, client), name, {
      ...ttlOption(context),
      mode: options['shared'] === true ? 'shared' : 'exclusive',
      ifAvailable: options['ifAvailable'] === true,
      signal: waiting.signal,
    });
    // A lock belongs to its id, not to a connection: it outlasts a restart of the peer, but not the end of the token.
    client.onConnection(
      () => undefined,
      () => undefined,
      (refusal) => {
        waiting.abort(refusal);
        holder.shut(refusal.message);
      },
    );
    for (const signal of PASSED_ON) process.on(signal, () => waiting.abort(exitCodeBy(signal)));
    try {
      return await holder.hold((lock) =>
        lock ? runGuarded(lock, rest(context, 1)) : Promise.reject(locked(name)),
      );
    } catch (reason) {
      if (typeof reason === 'number') return reason;
      throw reason;
    }
  },
};

function doorOf(session: Session, client: PeerClient): LockDoor {
  const patienceMs = session.options.timeoutMs;
  return {
    patienceMs,
    async lock({ name, waitMs, ...wish }) {
      const options = session.eventOptions(waitMs > 0 ? { ...wish, timeoutMs: waitMs } : wish);
      return (await client.callWithin(waitMs + patienceMs, 'lock', name, options)).value as Grant;
    },
    renew: (name, id) => client.call('renewLock', name, session.eventOptions({ id })),
    unlock: (name, id) => client.call('unlock', name, session.eventOptions({ id })),
  };
}
