/*
 * A peer in a child process, for tracing, fault injection and killing. The first argument is its options as
 * JSON. It prints `{"at":"open"}` or why it failed to open. Then it reads commands line by line, and prints
 * one response line for each.
 */
import { openSync, writeSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { Peer, RumeurError } from '../../../src/index.ts';
import {
  buildKey,
  parseWriteNumber,
  type VictimCommand,
  OPERATION_TIMEOUT_MS,
  type Reading,
  buildValue,
  type VictimOptions,
  type BurstResult,
} from './protocol.ts';

const options = JSON.parse(process.argv[2] ?? '{}') as VictimOptions;
const acks = options.acks === undefined ? undefined : openSync(options.acks, 'a');

const respond = (response: unknown): void => void process.stdout.write(`${JSON.stringify(response)}\n`);
const getErrorCode = (error: unknown): string => (error instanceof RumeurError ? error.code : String(error));

async function open(): Promise<Peer | undefined> {
  try {
    return await Peer.open({
      name: 'victim',
      port: options.port ?? 0,
      dataDir: options.dataDir,
      log: { level: 'warn', format: 'json' },
    });
  } catch (error) {
    respond({ at: 'refused', code: getErrorCode(error), message: String(error) });
    return undefined;
  }
}

/** Resolves with the promise's value, or with `undefined` after the timeout. */
async function withTimeout<T>(promise: Promise<T>): Promise<T | undefined> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<undefined>((resolve) => {
    timer = setTimeout(() => resolve(undefined), OPERATION_TIMEOUT_MS);
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

async function write(peer: Peer, n: number): Promise<{ version: string } | { code: string }> {
  try {
    const { version } = await peer.set(buildKey(n), buildValue(n));
    if (acks !== undefined) writeSync(acks, `ack ${n} ${version}\n`);
    return { version };
  } catch (error) {
    if (acks !== undefined) writeSync(acks, `no ${n}\n`);
    return { code: getErrorCode(error) };
  }
}

async function writeBurst(peer: Peer, from: number, count: number): Promise<BurstResult> {
  const numbers = Array.from({ length: count }, (_, i) => from + i);
  const acked: number[] = [];
  const refused: [number, string][] = [];
  const hung: number[] = [];
  await Promise.all(
    numbers.map(async (n) => {
      const result = await withTimeout(write(peer, n));
      if (result === undefined) hung.push(n);
      else if ('code' in result) refused.push([n, result.code]);
      else acked.push(n);
    }),
  );
  return { acked, refused, hung };
}

async function read(peer: Peer): Promise<Reading> {
  try {
    const values: [string, number][] = [];
    for await (const { key, value } of peer.entries()) values.push([key, parseWriteNumber(value)]);
    return { values };
  } catch (error) {
    return { code: getErrorCode(error) };
  }
}

async function runCommand(peer: Peer, command: VictimCommand): Promise<unknown> {
  switch (command.do) {
    case 'write':
      return writeBurst(peer, command.from, command.count);
    case 'read':
      return read(peer);
    case 'status':
      return peer.status();
    case 'close':
      return closePeer(peer);
  }
}

async function closePeer(peer: Peer): Promise<{ closed: boolean; code?: string }> {
  try {
    const closing = peer.close().then(() => true);
    const closed = await withTimeout(closing);
    return { closed: closed ?? false };
  } catch (error) {
    return { closed: true, code: getErrorCode(error) };
  }
}

const peer = await open();
if (peer) {
  respond({ at: 'open' });
  for await (const line of createInterface({ input: process.stdin })) {
    const command = JSON.parse(line) as VictimCommand;
    respond(await runCommand(peer, command));
    if (command.do === 'close') break;
  }
}
process.exit(peer ? 0 : 1);
