/** The calls between the holders of a bucket that decide its conditions, and their encoding as JSON. */
import * as z from 'zod';
import type { Reply } from '../../contract/operation.ts';
import { defineArgument } from '../../contract/parameter-builders.ts';
import { getBucket, pickOptions } from '../../contract/shared-options.ts';
import { ERROR_CODES, RumeurError } from '../../model/base/errors.ts';
import { type BucketName, isId, type LinkId, type PeerId, type WriterId } from '../../model/base/ids.ts';
import { type Intervals, isIntervals } from '../../model/base/intervals.ts';
import type { Ticket } from '../../model/decider/votes.ts';
import { contextFromText, contextToText } from '../../model/policies/client-causal-context.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import { type PutOp, toTextOp } from '../../model/write-op.ts';
import { createPatchFields } from '../../protocol/forwarded-command-codec.ts';
import type { Caller, Operation } from '../define-operation.ts';
import { ownerSchema } from '../ephemeral/operations.ts';
import { definePeerOperation } from '../placement/peer-operation.ts';
import type { DecidedWrite, DecisionRequest, Decisions, VoteReply } from './decider.ts';

export interface VoteTransport {
  claim(link: LinkId, claimant: Ticket): Promise<VoteReply>;
  recall(link: LinkId, voter: PeerId, claimant: Ticket): Promise<VoteReply>;
}

export interface DecisionTransport {
  /** @throws `BUCKET_UNAVAILABLE` if the remote peer refuses, and has started no write */
  decide(link: LinkId, request: DecisionRequest): Promise<Decisions>;
}

const peerId = z.custom<PeerId>(isId);
const writerId = z.custom<WriterId>((id) => typeof id === 'string');
const vector = z.array(z.tuple([writerId, z.custom<Intervals>(isIntervals)]));
const ticket = z.object({ peer: peerId, at: z.number() });

const opFields = {
  key: z.string(),
  idempotencyKey: z.string().exactOptional(),
  ttlMs: z.int().exactOptional(),
  expiresAt: z.int().exactOptional(),
};
const put = z.strictObject({
  ...opFields,
  value: z.string().nullable(),
  ifVersion: z.string().nullable().exactOptional(),
  context: z.string().exactOptional(),
  tags: z.array(z.string()).exactOptional(),
  owner: ownerSchema.exactOptional(),
});
const patch = z.strictObject({ ...opFields, ...createPatchFields(), ifVersion: put.shape.ifVersion });
const increment = z.strictObject({
  ...opFields,
  increment: z.int(),
  ttlMs: z.union([z.int(), z.literal('never')]).exactOptional(),
  min: z.int().exactOptional(),
  max: z.int().exactOptional(),
  clamp: z.boolean().exactOptional(),
});
const write = z.union([
  z.object({ ops: z.array(z.union([put, patch])) }),
  z.object({ increment }),
  z.object({ members: z.strictObject({ ...opFields, members: z.array(z.string()), areIn: z.boolean() }) }),
]);
const decisionRequest = z.object({
  writes: z.array(write),
  inputs: vector,
  causes: z.array(z.tuple([writerId, z.int(), z.int(), z.int()])),
});

const errorBody = z.object({
  code: z.enum(ERROR_CODES).catch('INTERNAL'),
  message: z.string(),
  hint: z.string().exactOptional(),
  details: z.record(z.string(), z.unknown()).exactOptional(),
});
const decisions = z.object({
  outcomes: z.array(z.union([z.object({ error: errorBody }), z.object({ result: z.unknown() })])),
  outputs: vector,
});

const defineRequest = <T>(schema: z.ZodType<T>) =>
  defineArgument({ name: 'request', description: 'a request', schema: () => schema, expected: 'a request' });

const encodeVector = (dots: VersionVector): z.input<typeof vector> => [...dots.entries()];

const encodeVoteReply = (dots: VoteReply): Reply => ({ value: dots ? encodeVector(dots) : null });

function encodeWrite(decided: DecidedWrite): object {
  if (!('ops' in decided)) return decided;
  const ops = decided.ops.map(toTextOp).map((op) => {
    const context = 'context' in op ? op.context : undefined;
    return context ? { ...op, context: contextToText(context) } : op;
  });
  return { ops };
}

function decodeWrite(encoded: z.output<typeof write>): DecidedWrite {
  if (!('ops' in encoded)) return encoded;
  return { ops: encoded.ops.map((op) => ('patch' in op ? op : decodePut(op))) };
}

const decodePut = ({ context, ...op }: z.output<typeof put>): PutOp =>
  context === undefined ? op : { ...op, context: contextFromText(context) };

const encodeOutcome = (outcome: unknown): object =>
  outcome instanceof RumeurError ? { error: outcome.toBody() } : { result: outcome };

function decodeOutcome(outcome: z.output<typeof decisions>['outcomes'][number]): unknown {
  if (!('error' in outcome)) return outcome.result;
  return new RumeurError(outcome.error.code, outcome.error.message, outcome.error);
}

export const DECIDE = definePeerOperation({
  name: 'decide',
  args: [defineRequest(decisionRequest)],
  options: pickOptions('bucket'),
  access: 'write',
  uses: ['decider'],
  handler: async ({ services }, [{ writes, inputs, causes }], options) => {
    const request = { writes: writes.map(decodeWrite), inputs: new VersionVector(inputs), causes };
    const { outcomes, outputs } = await services.decider.decide(getBucket(options) as BucketName, request);
    return { value: { outcomes: outcomes.map(encodeOutcome), outputs: encodeVector(outputs) } };
  },
});

const CLAIM_VOTE = definePeerOperation({
  name: 'claimVote',
  args: [defineRequest(ticket)],
  options: pickOptions('bucket'),
  access: 'write',
  uses: ['decider'],
  handler: async ({ services }, [claimant], options) =>
    encodeVoteReply(await services.decider.getRole(getBucket(options)).vote(claimant)),
});

const RECALL_VOTE = definePeerOperation({
  name: 'recallVote',
  args: [defineRequest(peerId), defineRequest(ticket)],
  options: pickOptions('bucket'),
  access: 'write',
  uses: ['decider'],
  handler: async ({ services }, [voter, claimant], options) =>
    encodeVoteReply(await services.decider.getRole(getBucket(options)).release(voter, claimant)),
});

/** A copy that has stopped serving still answers these, because it may have the last decisions. */
export const VOTE_OPERATIONS: readonly Operation[] = [CLAIM_VOTE, RECALL_VOTE];

/** Sends the calls of one stored bucket over the channels of forwarded calls. */
export class DeciderTransport implements VoteTransport, DecisionTransport {
  readonly #getCaller: () => Caller;
  readonly #bucket: BucketName;

  /** @param getCaller returns the caller of the peer itself */
  constructor(getCaller: () => Caller, bucket: BucketName) {
    this.#getCaller = getCaller;
    this.#bucket = bucket;
  }

  async decide(link: LinkId, { writes, inputs, causes }: DecisionRequest): Promise<Decisions> {
    const request = { writes: writes.map(encodeWrite), inputs: encodeVector(inputs), causes };
    const { outcomes, outputs } = decisions.parse(await this.#call(link, DECIDE, [request]));
    return { outcomes: outcomes.map(decodeOutcome), outputs: new VersionVector(outputs) };
  }

  claim(link: LinkId, claimant: Ticket): Promise<VoteReply> {
    return this.#askVote(link, CLAIM_VOTE, [claimant]);
  }

  recall(link: LinkId, voter: PeerId, claimant: Ticket): Promise<VoteReply> {
    return this.#askVote(link, RECALL_VOTE, [voter, claimant]);
  }

  async #askVote(link: LinkId, operation: Operation, args: unknown[]): Promise<VoteReply> {
    const rows = vector.nullable().parse(await this.#call(link, operation, args));
    return rows ? new VersionVector(rows) : undefined;
  }

  async #call(link: LinkId, { name }: Operation, args: unknown[]): Promise<unknown> {
    const caller = this.#getCaller();
    const channel = await caller.router.openChannel(link);
    const { value } = await channel.call(caller, name, args, { bucket: this.#bucket });
    return value;
  }
}
