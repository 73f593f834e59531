/**
 * Separates the files that Rumeur has written in a data directory from all others. The directory may be a
 * project or a home directory, so a name alone proves nothing: the content must match too. No store is
 * opened, so its format does not matter. Symbolic links are never followed.
 */
import { Buffer } from 'node:buffer';
import { X509Certificate } from 'node:crypto';
import { closeSync, lstatSync, openSync, readdirSync, readSync } from 'node:fs';
import { basename, join } from 'node:path';
import { isDefaultDirectory } from '../../src/node/former-directory.ts';
import { getKeyFilePaths } from '../../src/security/key-files.ts';
import {
  closeMarkerFileName,
  parseSegmentNumber,
  segmentFileName,
} from '../../src/storage/log/segment-frame-source.ts';

/** Enough for a whole certificate. */
const HEAD_BYTES = 4096;
/** The random ending of a file that is not complete yet. */
const DRAFT_SUFFIX = /\.[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/;
/** A record starts with `RLOG`. If those bytes are damaged, seven zeros still precede its JSON metadata. */
const RECORD_START = /^RLOG[^]{21}\0{7}|^[^]{25}\0{7}\{"/;
const BLANK = /^\0*$/;
/** Text has no zero bytes, unless it is UTF-16, which starts with a byte order mark. */
const NOT_TEXT = /^$|^(?!\xff\xfe)[^]*\0/;
/** All P-256 keys start alike in PKCS #8. */
const KEY_START = '-----BEGIN PRIVATE KEY-----\nMIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEH';

type Signature = readonly [path: RegExp, content: RegExp];

/** Files that no other program writes. */
const CERTAIN: readonly Signature[] = [
  [/^\d+\.log$/, RECORD_START],
  [/^\d+\.closed$/, /^\{"inode":"\d/],
  [/^inode-\d+(@\d+)?$/, /^$/],
  [/^last-start$/, /^\S+ \d+ \d+(\.\d+)?( (file|program) .*)?\n$/],
  [/^decommissioned$/, /^(draining|handed-over|done)\n$/],
  [/^shared\/owner$/, /^\{"directoryId":"/],
  [/^audit\/(administration|logins|refusals|writes|reads)\.ndjson(\.\d+)?$/, /^\n?\{"time":\d+,"(who|lost)"/],
];

/** Files that are Rumeur's only beside a certain one. */
const LIKELY: readonly Signature[] = [
  [/^damaged\/\d+\.log$/, /^/],
  [/^(inode\.tmp|new-peer|restoring|decommissioned|flush-test|shared\/owner)$/, BLANK],
  [/^audit\/(administration|logins|refusals|writes|reads)\.ndjson(\.\d+)?$/, /^$/],
];

export const SUBFOLDERS: readonly string[] = ['keys', 'audit', 'shared', 'damaged'];

export interface Entry {
  /** Relative to the data directory, with forward slashes. */
  readonly name: string;
  readonly path: string;
  readonly isFile: boolean;
}

export const isRealFolder = (path: string): boolean =>
  lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

/** Lists the directory. The content of one of Rumeur's subfolders takes the place of that folder. */
export function listEntries(directory: string, prefix = ''): Entry[] {
  return readdirSync(directory, { withFileTypes: true }).flatMap((entry) => {
    const name = prefix + entry.name;
    const path = join(directory, entry.name);
    if (entry.isDirectory() && SUBFOLDERS.includes(name)) return listEntries(path, `${name}/`);
    return { name, path, isFile: entry.isFile() };
  });
}

/** Returns the start of a regular file, with one character for each byte. */
export function readHead({ path }: Entry): string {
  const head = Buffer.alloc(HEAD_BYTES);
  const fd = openSync(path, 'r');
  try {
    return head.toString('latin1', 0, readSync(fd, head));
  } finally {
    closeSync(fd);
  }
}

function hasSignature(file: Entry, signatures: readonly Signature[]): boolean {
  const name = file.name.replace(DRAFT_SUFFIX, '');
  return signatures.some(([path, content]) => path.test(name) && content.test(readHead(file)));
}

/**
 * Returns Rumeur's files, except for the lock and `.gitignore`. Delete them in this order: a file that is
 * recognised through another one comes first, so that an interrupted deletion can be repeated.
 */
export function findOwnFiles(directory: string): Entry[] {
  const files = listEntries(directory).filter(({ isFile }) => isFile);
  const certain = files.filter((file) => hasSignature(file, CERTAIN));
  const keys = findKeyFiles(directory, files);
  if (certain.length + keys.length === 0) return [];
  const certainNames = new Set(certain.map(({ name }) => name));
  const isDamagedSegment = (file: Entry): boolean => {
    const segment = parseSegmentNumber(file.name);
    if (segment === undefined) return false;
    const pair = [segmentFileName(segment), closeMarkerFileName(segment)];
    if (pair.some((name) => certainNames.has(name))) return true;
    // The logs of other programs are text, and they are not kept below `.rumeur`.
    return isDefaultDirectory(directory) && NOT_TEXT.test(readHead(file));
  };
  const others = files.filter(({ name }) => !certainNames.has(name));
  const likely = others.filter((file) => hasSignature(file, LIKELY) || isDamagedSegment(file));
  return [...likely, ...certain, ...keys];
}

/** A user may have a `keys/key.pem` too, so the folder must first prove to be a peer's keyring. */
function findKeyFiles(directory: string, files: readonly Entry[]): Entry[] {
  const paths = getKeyFilePaths(directory);
  const find = (path: string): Entry[] =>
    files.filter(({ name }) => name.replace(DRAFT_SUFFIX, '') === `keys/${basename(path)}`);
  const proofs = [
    ...find(paths.trustStore).filter((file) => readHead(file).startsWith('\n{"text":"{')),
    ...find(paths.certificate).filter((file) => isOwnCertificate(readHead(file))),
  ];
  if (proofs.length === 0) return [];
  // A damaged file is still the peer's, but an intact key or certificate of another kind is not.
  const isForeignPem = (head: string): boolean => head.includes('-----END') && !head.startsWith(KEY_START);
  const rest = Object.values(paths)
    .flatMap(find)
    .filter((file) => !proofs.includes(file) && !isForeignPem(readHead(file)));
  return [...rest, ...proofs];
}

function isOwnCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).subject.startsWith('CN=Rumeur ');
  } catch {
    return false;
  }
}
