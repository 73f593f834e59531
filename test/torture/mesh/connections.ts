import { readdirSync, readFileSync, readlinkSync } from 'node:fs';

const ESTABLISHED = '01';
const INODE_COLUMN = 9;
const SOCKET = /^socket:\[(\d+)\]$/;

/** A TCP connection, identified by its local (`near`) and remote (`far`) port. */
export interface TcpConnection {
  readonly near: number;
  readonly far: number;
}

/**
 * Lists the established TCP connections of a process. Reading them from /proc also reveals connections that
 * the peer has leaked.
 * @returns `undefined` on systems without /proc
 */
export function listConnections(pid: number): TcpConnection[] | undefined {
  try {
    const own = listSocketInodes(pid);
    return ['tcp', 'tcp6'].flatMap((table) =>
      readFileSync(`/proc/${pid}/net/${table}`, 'utf8')
        .split('\n')
        .slice(1)
        .flatMap((line) => {
          const columns = line.trim().split(/\s+/);
          const [, local = '', remote = '', state] = columns;
          const inode = columns[INODE_COLUMN] ?? '';
          const isOwn = state === ESTABLISHED && own.has(inode);
          return isOwn ? [{ near: parsePort(local), far: parsePort(remote) }] : [];
        }),
    );
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
}

const parsePort = (address: string): number => parseInt(address.split(':')[1] ?? '', 16);

function listSocketInodes(pid: number): Set<string> {
  const inodes = new Set<string>();
  for (const fd of readdirSync(`/proc/${pid}/fd`)) {
    try {
      const inode = SOCKET.exec(readlinkSync(`/proc/${pid}/fd/${fd}`))?.[1];
      if (inode !== undefined) inodes.add(inode);
    } catch (error) {
      // Ignore a file descriptor that was closed after the directory was listed.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
  return inodes;
}

/**
 * Returns the resident memory of a process in bytes. `resident` includes memory-mapped files, and `own`
 * excludes them.
 */
export function readMemory(pid: number): { resident: number; own: number } {
  const text = readFileSync(`/proc/${pid}/status`, 'utf8');
  const kibibytes = (field: string): number =>
    Number(new RegExp(`^${field}:\\s+(\\d+) kB`, 'm').exec(text)?.[1] ?? 0);
  return { resident: kibibytes('VmRSS') * 1024, own: kibibytes('RssAnon') * 1024 };
}
