import { RumeurError } from '../../src/model/base/errors.js';
import type { ExplainedWrite, PeerRef, ReplacedWrite } from '../../src/contract/types/explanation.js';
import { CONSISTENCY, required, type CommandModule } from '../command.js';
import { print, shownName } from '../output.js';

/** As the event answers it with `raw`: values are JSON text. */
export interface Explained {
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
    const key = required(context, 0);
    const client = await session.connect();
    const { value } = await client.call('explain', key, session.rawOptions());
    const explained = value as Explained;
    if (explained.writes.length === 0 && explained.replaced.length === 0)
      throw new RumeurError('NOT_FOUND', `nothing is known of the key ${JSON.stringify(key)}`);
    await print(session.json ? `${explainedJson(explained)}\n` : explainedText(explained));
    return undefined;
  },
};

/** The values stand in it as they were stored, digit by digit. */
export function explainedJson({ writes, ...about }: Explained): string {
  const rows = writes.map(({ value, ...write }) => {
    const rest = JSON.stringify(write);
    return value === undefined ? rest : `{"value":${value},${rest.slice(1)}`;
  });
  return `{"writes":[${rows.join(',')}],${JSON.stringify(about).slice(1)}`;
}

/** An explanation for people. */
export function explainedText({ bucket, key, policy, writes, replaced, more }: Explained): string {
  const lines = [`${shownName(key)}  (bucket ${bucket}, policy ${policy})`];
  if (writes.length === 0) lines.push('nothing stands here');
  for (const write of writes) {
    lines.push('', `${subject(write.member)}${shownContent(write)}`, ...origins(write));
  }
  if (more) lines.push('', 'and further members');
  if (replaced.length > 0) lines.push('', 'replaced since this peer was started:');
  for (const write of replaced) {
    const cut = write.preview !== null && write.bytes > Buffer.byteLength(write.preview) ? '...' : '';
    lines.push(
      '',
      `${subject(write.member)}${write.preview === '' ? '(no longer kept)' : (write.preview ?? 'deleted')}${cut}`,
      ...origins(write),
    );
    lines.push(`  replaced   ${timeText(write.replacedAt)}`);
  }
  return `${lines.join('\n')}\n`;
}

const shownContent = ({ value, bytes, ttlMs }: Explained['writes'][number]): string =>
  value ?? (bytes !== undefined ? `${bytes} bytes` : ttlMs === 0 ? 'expired' : 'deleted');

const subject = (member: string | undefined): string =>
  member === undefined ? '' : `${shownName(member)}: `;

const origins = ({
  peer,
  writerId,
  time,
  version,
  timestamp,
  received,
  expiresAt = Infinity,
}: ExplainedWrite): string[] => [
  ...(expiresAt < Infinity
    ? [`  ${expiresAt > Date.now() ? 'ends ' : 'ended'}      ${timeText(expiresAt)}`]
    : []),
  time === null
    ? '  written    by the leader, which numbers writes and keeps no time'
    : `  written    ${timeText(time)} by ${peer ? peerText(peer) : `a peer that nobody has named (writer id ${writerId})`}`,
  `  came       ${received ? `${timeText(received.at)} ${CAME[received.via]}${received.peer ? peerText(received.peer) : ''}` : 'before this peer was started, or too long ago'}`,
  `  version    ${version}`,
  `  timestamp  ${timestamp}`,
];

const CAME = {
  written: 'written here',
  committed: 'when a majority had it',
  push: 'at once from ',
  delta: 'in catching up, from ',
  repair: 'when differences were repaired, from ',
} as const;

const peerText = ({ id, name }: PeerRef): string => (name === null ? id : `${shownName(name)} (${id})`);

const timeText = (ms: number): string => new Date(ms).toISOString();
