import { RumeurError } from '../../src/model/base/errors.js';
import type { ExplainedWrite, ReplacedWrite } from '../../src/contract/schemas/data.js';
import type { PeerRef } from '../../src/contract/schemas/common.js';
import { CONSISTENCY, getArgument, type CommandModule } from '../command.js';
import { print, formatName } from '../output.js';

/** As the event answers it with `raw`: values are JSON text. */
export interface RawExplanation {
  readonly bucket: string;
  readonly key: string;
  readonly policy: string;
  readonly writes: readonly (ExplainedWrite & {
    readonly value?: string;
    readonly bytes?: number;
    readonly deleted?: true;
  })[];
  readonly replaced: readonly ReplacedWrite[];
  readonly more: boolean;
}

export const command: CommandModule = {
  usage: {
    arguments: [['<key>', 'the key']],
    options: [CONSISTENCY],
    details: `Of what was replaced it knows the last few since this peer was started. A key that was deleted has a write
too, until the delete itself is forgotten. Exit code 1 when nothing is known of the key.`,
    examples: ['config1 explain Ville', 'config1 explain Ville --json'],
  },

  async run(context) {
    const { session } = context;
    const key = getArgument(context, 0);
    const client = await session.connect();
    const { value } = await client.call('explain', key, session.rawOptions());
    const explained = value as RawExplanation;
    if (explained.writes.length === 0 && explained.replaced.length === 0)
      throw new RumeurError('NOT_FOUND', `nothing is known of the key ${JSON.stringify(key)}`);
    await print(session.json ? `${formatExplanationJson(explained)}\n` : formatExplanation(explained));
    return undefined;
  },
};

/** The values stand in it as they were stored, digit by digit. */
export function formatExplanationJson({ writes, ...about }: RawExplanation): string {
  const rows = writes.map(({ value, ...write }) => {
    const rest = JSON.stringify(write);
    return value === undefined ? rest : `{"value":${value},${rest.slice(1)}`;
  });
  return `{"writes":[${rows.join(',')}],${JSON.stringify(about).slice(1)}`;
}

/** An explanation for people. */
export function formatExplanation({ bucket, key, policy, writes, replaced, more }: RawExplanation): string {
  const lines = [`${formatName(key)}  (bucket ${bucket}, policy ${policy})`];
  if (writes.length === 0) lines.push('nothing stands here');
  for (const write of writes) {
    lines.push('', `${formatSubject(write.member)}${formatContent(write)}`, ...formatOrigins(write));
  }
  if (more) lines.push('', 'and further members');
  if (replaced.length > 0) lines.push('', 'replaced since this peer was started:');
  for (const write of replaced) {
    const cut = write.preview !== null && write.bytes > Buffer.byteLength(write.preview) ? '...' : '';
    lines.push(
      '',
      `${formatSubject(write.member)}${write.preview === '' ? '(no longer kept)' : (write.preview ?? 'deleted')}${cut}`,
      ...formatOrigins(write),
    );
    lines.push(`  replaced   ${formatTime(write.replacedAt)}`);
  }
  return `${lines.join('\n')}\n`;
}

const formatContent = ({ value, bytes, ttlMs }: RawExplanation['writes'][number]): string =>
  value ?? (bytes !== undefined ? `${bytes} bytes` : ttlMs === 0 ? 'expired' : 'deleted');

const formatSubject = (member: string | undefined): string =>
  member === undefined ? '' : `${formatName(member)}: `;

const formatOrigins = ({
  peer,
  writerId,
  time,
  version,
  timestamp,
  received,
  expiresAt = Infinity,
}: ExplainedWrite): string[] => [
  ...(expiresAt < Infinity
    ? [`  ${expiresAt > Date.now() ? 'ends ' : 'ended'}      ${formatTime(expiresAt)}`]
    : []),
  time === null
    ? '  written    by the leader, which numbers writes and keeps no time'
    : `  written    ${formatTime(time)} by ${peer ? formatPeer(peer) : `an unknown peer (writer id ${writerId})`}`,
  `  came       ${received ? `${formatTime(received.at)} ${ARRIVAL_LABELS[received.via]}${received.peer ? formatPeer(received.peer) : ''}` : 'before this peer was started, or too long ago'}`,
  `  version    ${version}`,
  `  timestamp  ${timestamp}`,
];

const ARRIVAL_LABELS = {
  written: 'written here',
  committed: 'when a majority had it',
  push: 'at once from ',
  delta: 'in catching up, from ',
  repair: 'when differences were repaired, from ',
} as const;

const formatPeer = ({ id, name }: PeerRef): string => (name === null ? id : `${formatName(name)} (${id})`);

const formatTime = (ms: number): string => new Date(ms).toISOString();
