import { RumeurError } from '../../model/base/errors.js';

/** @param pid where the holder has told it */
export function inUse(directory: string, pid: number | undefined): RumeurError {
  const by = pid === undefined ? 'another process' : `process ${pid}`;
  return new RumeurError('IN_USE', `the data directory ${directory} is in use by ${by}`, {
    hint: 'stop that peer, or give this one a dataDir of its own',
  });
}

/** A pid as its holder wrote it. */
export function toPid(text: string): number | undefined {
  return /^\d{1,10}\n$/.test(text) ? Number(text) : undefined;
}
