import { RumeurError } from '../../model/base/errors.ts';
import type { Reply } from '../operation.ts';
import type { Options } from '../shared-options.ts';
import { findTraits } from './operation-table.ts';

export const PROTOCOL_18 = 18;

/**
 * Returns the options of a call for a holder, or the owner of a shared peer, with protocol 18. Such a peer checks
 * conditions on its own copy, and waits for no other peer unless it is told to. It rejects the options that ask for
 * this, or gives them another meaning.
 */
function toProtocol18Options(name: string, options: Options): Options {
  const traits = findTraits(name);
  if (!traits?.isWrite) return options;
  const { consistency: _consistency, acks, ttlMs, ...others } = options;
  // Such a peer knows no default TTL, so it needs neither `never` nor `imported`.
  Reflect.deleteProperty(others, 'imported');
  const rest = ttlMs === undefined || ttlMs === 'never' ? others : { ...others, ttlMs };
  const takesAcks = traits.defaults === 'acks' || name === 'clear';
  return takesAcks && acks !== undefined && acks !== 1 ? { ...rest, acks } : rest;
}

const NEWER_READS: readonly string[] = ['count', 'sismember', 'scard'];
const LISTINGS: readonly string[] = ['keys', 'entries'];

/** Names the part of a read that a peer with protocol 18 lacks, if there is one. */
function findNewerRead(name: string, { tag }: Options): string | undefined {
  if (NEWER_READS.includes(name)) return `"${name}"`;
  return LISTINGS.includes(name) && tag !== undefined ? `"${name}" with a tag` : undefined;
}

/**
 * Makes a call at a peer with protocol 18.
 * @param send sends a call with this name and these options, and with the original arguments
 * @throws `INVALID_STATE` for a read that the peer lacks
 */
export async function callProtocol18(
  name: string,
  options: Options,
  send: (name: string, options: Options) => Promise<Reply>,
): Promise<Reply> {
  const feature = findNewerRead(name, options);
  if (feature !== undefined) {
    throw new RumeurError(
      'INVALID_STATE',
      `the peer that holds the bucket runs Rumeur 0.1.0, which lacks ${feature}`,
      {
        hint: 'upgrade every peer first',
        details: { feature },
      },
    );
  }
  if (name !== 'has') return send(name, toProtocol18Options(name, options));
  const { found, ...reply } = await send('get', options);
  return { ...reply, value: found };
}
