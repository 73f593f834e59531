/** The definition of a connector. The config loads this file, so it must not load the runner or a sink. */
import * as z from 'zod';
import { HOUR_MS } from '../../model/base/time-units.ts';
import { MAX_TTL_MS } from '../limits.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { CONNECTORS_BUCKET } from '../../model/base/ids.ts';
import type { ExactJson, RecordKey, Sink } from './sink.ts';
import { sinkOptions } from './sink-options.ts';

const CONNECTOR_NAME = /^[a-z0-9][a-z0-9_-]{0,63}$/;

function integer(min: number, max: number, fallback: number, description: string): z.ZodDefault<z.ZodInt> {
  const error = `an integer from ${min} to ${max}`;
  return z.int({ error }).min(min, { error }).max(max, { error }).default(fallback).describe(description);
}

export const connectorDefinition = z.strictObject({
  from: z
    .strictObject({
      bucket: z
        .string({ error: 'a bucket name' })
        .regex(/^[a-z0-9_*-]{1,64}$/, { error: 'a bucket name, or a pattern with *' })
        .refine((name) => name !== CONNECTORS_BUCKET, { error: 'a bucket other than "connectors"' })
        .describe('The source bucket, or a pattern in which * matches any characters.'),
      prefix: z.string({ error: 'a string' }).default('').describe('Only keys that start with this text.'),
    })
    .describe('The keys to replicate.'),
  transform: z.string().min(1).optional().describe('A module whose default export changes each record.'),
  to: sinkOptions.describe('The target.'),
  batch: z
    .strictObject({
      maxRecords: integer(1, 100_000, 2000, 'The number of records at which a batch is full.'),
      maxDelayMs: integer(0, HOUR_MS, 0, 'How long a batch may wait for more records, in milliseconds.'),
    })
    .describe('How the connector groups records for the target.')
    .prefault({}),
  retentionMs: integer(
    1000,
    MAX_TTL_MS,
    24 * HOUR_MS,
    'The longest outage after which the connector resumes without a full copy, in milliseconds.',
  ),
  timeoutMs: integer(1, HOUR_MS, 60_000, 'The time limit of one call to the target, in milliseconds.'),
  transformTimeoutMs: integer(1, HOUR_MS, 10_000, 'The time limit of the transform, in milliseconds.'),
  maxDeadLetters: integer(
    0,
    10_000,
    1000,
    'The connector stops instead of exceeding this many dead letters.',
  ),
  lockTtlMs: integer(500, HOUR_MS, 10_000, 'How long a dead runner keeps its lock, in milliseconds.'),
});

/** The argument of a transform: the latest state of a key that has a value. */
export interface SourceRecord extends RecordKey {
  /** The value of a set is the array of its members. */
  readonly value: ExactJson | Uint8Array;
  readonly version: string;
  readonly timestamp: string;
  /** When the value was written, in milliseconds since 1970. */
  readonly writtenAt?: number | undefined;
  /** When the value expires, in milliseconds since 1970. */
  readonly expiresAt?: number | undefined;
}

/** The record for the target. Without the field `expiresAt`, it keeps the expiry of the source. */
export interface TransformedRecord {
  readonly value: unknown;
  readonly expiresAt?: number | undefined;
}

/**
 * Returns the record for the target, or nothing to delete the key there. It cannot change the bucket or the
 * key. It must return the same result for the same record, and calls may overlap.
 */
export type ConnectorTransform = (
  record: SourceRecord,
) => TransformedRecord | null | undefined | Promise<TransformedRecord | null | undefined>;

/** Widens a definition, so that `to` may also be a sink and `transform` a function. */
type WithCode<D extends { to: unknown }> = Omit<D, 'to' | 'transform'> & {
  readonly to: D['to'] | Sink;
  readonly transform?: string | ConnectorTransform | undefined;
};

/**
 * A connector, as in the config. In code, `to` may also be a sink, and `transform` a function. Paths are
 * relative to the working directory.
 */
export type ConnectorDefinition = WithCode<z.input<typeof connectorDefinition>>;
export type ParsedConnector = WithCode<z.output<typeof connectorDefinition>> & { readonly name: string };

export const isSink = (target: unknown): target is Sink =>
  typeof (target as Partial<Sink> | null | undefined)?.write === 'function';

/** Validates a definition, and adds the defaults. @throws `CONFIG_INVALID` */
export function parseConnector(name: string, definition: ConnectorDefinition): ParsedConnector {
  const invalid = (problem: string): RumeurError =>
    new RumeurError('CONFIG_INVALID', `invalid connector ${JSON.stringify(name)}: ${problem}`, {
      hint: 'docs/guides/connectors.md describes the definition',
    });
  if (!CONNECTOR_NAME.test(name)) throw invalid('the name must be 1 to 64 characters from a-z 0-9 _ -');
  const { to, transform } = definition;
  // A sink or a transform that is given as code passes through without validation.
  const schema = connectorDefinition.extend({
    to: isSink(to) ? z.any() : sinkOptions,
    transform: typeof transform === 'function' ? z.any() : connectorDefinition.shape.transform,
  });
  const { data, error } = schema.safeParse(definition);
  if (error) {
    const problems = error.issues.map(({ path, message }) => `${path.join('.')}: ${message}`);
    throw invalid(problems.join('; '));
  }
  return { ...data, name };
}
