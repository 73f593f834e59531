import { RumeurError } from '../../src/model/base/errors.ts';
import type { ExplainedWrite, ReplacedWrite } from '../../src/contract/schemas/kv-replies.ts';
import type { PeerRef } from '../../src/contract/schemas/shared-reply-fields.ts';
import { CONSISTENCY, getArgument, type CommandModule } from '../command.ts';
import { print, formatName } from '../output.ts';
import type { ValueOf } from '../../src/contract/operations/operation-map.ts';

/** The result of `explain` when it is called with the `raw` option, which returns values as JSON text. */
export type RawExplanation = ValueOf<'explain', 'raw'>;

/** Without `--full`, the text shows this many current writes, and as many replaced ones. */
const MAX_SHOWN_WRITES = 5;
const MAX_SHOWN_CHARACTERS = 200;

export const command: CommandModule = {
  usage: {
    arguments: [['<key>', 'the key']],
    options: [['--full', 'print whole values and all writes, as --json does'], CONSISTENCY],
    details: `Also shows the last few writes that were superseded since this peer started. A deleted key shows
      its tombstone until garbage collection removes it. Exits with code 1 if the peer has no record of the key.
      Shows up to ${MAX_SHOWN_WRITES} current and ${MAX_SHOWN_WRITES} replaced writes, and ${MAX_SHOWN_CHARACTERS} characters of each value.`,
    examples: ['config1 explain city', 'config1 explain city --json'],
  },

  async run(context) {
    const { cliSession } = context;
    const key = getArgument(context, 0);
    const client = await cliSession.connect();
    const { value: explained } = await client.call('explain', key, cliSession.rawOptions());
    if (explained.writes.length === 0 && explained.replaced.length === 0) {
      throw new RumeurError('NOT_FOUND', `no writes found for key ${JSON.stringify(key)}`);
    }
    const isFull = context.options['full'] === true;
    await print(
      cliSession.json ? `${formatExplanationJson(explained)}\n` : formatExplanation(explained, isFull),
    );
    return undefined;
  },
};

/** Embeds the stored JSON text of each value unchanged, so that numbers keep their precision. */
export function formatExplanationJson({ writes, ...header }: RawExplanation): string {
  const rows = writes.map(({ value, ...write }) => {
    if (value === undefined) return JSON.stringify(write);
    return `{"value":${value},${formatProperties(write)}}`;
  });
  return `{"writes":[${rows.join(',')}],${formatProperties(header)}}`;
}

/** Returns the JSON text of an object without its braces. */
const formatProperties = (object: object): string => JSON.stringify(object).slice(1, -1);

export function formatExplanation(explanation: RawExplanation, isFull = false): string {
  const { bucket, shard, key, policy, writes, replaced, more } = explanation;
  const place = shard === undefined ? `bucket ${bucket}` : `bucket ${bucket}, shard ${shard}`;
  const lines = [`${formatName(key)}  (${place}, policy ${policy})`];
  if (writes.length === 0) lines.push('no current value');
  const maxWrites = isFull ? Infinity : MAX_SHOWN_WRITES;
  for (const write of selectNewest(writes, maxWrites)) {
    const content = formatSubject(write.member) + formatContent(write);
    lines.push('', isFull ? content : abbreviate(content), ...formatProvenance(write));
  }
  lines.push(...formatOmitted(writes.length - maxWrites));
  if (more) lines.push('', 'more members not shown');
  if (replaced.length > 0) lines.push('', 'replaced since this peer started:');
  for (const write of selectNewest(replaced, maxWrites)) {
    lines.push('', `${formatSubject(write.member)}${formatPreview(write)}`, ...formatProvenance(write));
    lines.push(`  replaced   ${formatTime(write.replacedAt)}`);
  }
  lines.push(...formatOmitted(replaced.length - maxWrites));
  return `${lines.join('\n')}\n`;
}

/** Keeps the order of the writes. Timestamps sort as text. */
function selectNewest<T extends ExplainedWrite>(writes: readonly T[], count: number): T[] {
  const newest = writes.toSorted((a, b) => b.timestamp.localeCompare(a.timestamp, 'en')).slice(0, count);
  return writes.filter((write) => newest.includes(write));
}

const formatOmitted = (count: number): string[] =>
  count > 0 ? ['', `and ${count} older; --full shows all`] : [];

function abbreviate(text: string): string {
  if (text.length <= MAX_SHOWN_CHARACTERS) return text;
  return `${text.slice(0, MAX_SHOWN_CHARACTERS)}... (${Buffer.byteLength(text)} bytes; --full shows all)`;
}

function formatPreview({ preview, bytes }: ReplacedWrite): string {
  if (preview === null) return 'deleted';
  const shown = preview === '' ? '(no longer kept)' : preview;
  const isTruncated = bytes > Buffer.byteLength(preview);
  return isTruncated ? `${shown}...` : shown;
}

function formatContent({ value, bytes, ttlMs, ephemeral }: RawExplanation['writes'][number]): string {
  if (value !== undefined) return value;
  if (bytes !== undefined) return `${bytes} bytes`;
  if (ttlMs === 0) return 'expired';
  return ephemeral?.state ?? 'deleted';
}

const formatSubject = (member: string | undefined): string =>
  member === undefined ? '' : `${formatName(member)}: `;

function formatProvenance(write: ExplainedWrite): string[] {
  const { version, timestamp, expiresAt = Infinity, ttlMs, ephemeral } = write;
  const lines: string[] = [];
  if (ephemeral) lines.push(`  ephemeral  ${ephemeral.state}, hosted by ${formatPeer(ephemeral.host)}`);
  if (expiresAt < Infinity) {
    const verb = ttlMs === 0 ? 'expired' : 'expires';
    lines.push(`  ${verb}    ${formatTime(expiresAt)}`);
  }
  return [
    ...lines,
    `  written    ${formatOrigin(write)}`,
    `  received   ${formatArrival(write)}`,
    `  version    ${version}`,
    `  timestamp  ${timestamp}`,
  ];
}

function formatOrigin({ time, peer, writerId }: ExplainedWrite): string {
  if (time === null) return 'by the leader';
  const writer = peer ? formatPeer(peer) : `an unknown peer (writer id ${writerId})`;
  return `${formatTime(time)} by ${writer}`;
}

function formatArrival({ received }: ExplainedWrite): string {
  if (!received) return 'before this peer started, or too long ago';
  const sender = received.peer ? formatPeer(received.peer) : '';
  return `${formatTime(received.at)} ${ARRIVAL_LABELS[received.via]}${sender}`;
}

const ARRIVAL_LABELS = {
  written: 'as a local write',
  committed: 'on commit by a quorum',
  push: 'by broadcast from ',
  delta: 'by anti-entropy from ',
  repair: 'by repair from ',
} as const;

const formatPeer = ({ id, name }: PeerRef): string => (name === null ? id : `${formatName(name)} (${id})`);

const formatTime = (ms: number): string => new Date(ms).toISOString();
