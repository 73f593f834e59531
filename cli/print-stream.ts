import type { ClusterInvoker } from '../src/client/cluster/cluster-invoker.ts';
import type { ResumingStream } from '../src/client/cluster/resuming-stream.ts';
import { unlessAborted } from '../src/plumbing/async/abort.ts';
import type { ItemOf, StreamName } from '../src/contract/operations/operation-map.ts';
import { resumeStream } from '../src/plumbing/async/resume-stream.ts';
import type { StreamStatus } from '../src/contract/types/options.ts';
import type { RumeurError } from '../src/model/base/errors.ts';
import type { CliSession } from './cli-session.ts';
import { print, printDiagnostic } from './output.ts';

interface PrintedStream<N extends StreamName> {
  readonly open: (invoker: ClusterInvoker) => ResumingStream;
  /** What the command does, such as "watching all keys". */
  readonly activity: string;
  /** Returns the text to print for one item. The text may be empty. */
  readonly format: (item: ItemOf<N, 'stored'>) => string;
  /** Called when the stream has failed. Unless it throws, the command opens a new stream. */
  readonly recover: (error: RumeurError) => void;
}

/** Prints a stream until the user interrupts the command. While stdout is backed up, the stream is not read. */
export function printStream<N extends StreamName>(
  cliSession: CliSession,
  printed: PrintedStream<N>,
): Promise<void> {
  return cliSession.withInvoker((invoker) => {
    const interrupted = new AbortController();
    process.once('SIGINT', () => interrupted.abort());
    process.once('SIGTERM', () => interrupted.abort());
    const { signal } = interrupted;
    const read = async (onLive: () => void): Promise<void> => {
      const stream = printed.open(invoker);
      await unlessAborted(signal, () => printItems(stream, printed, onLive)).finally(() => stream.return());
    };
    let isReplacement = false;
    const onFailure = (error: RumeurError): void => {
      // A replacement must outlast an outage, as the stream before it would have.
      if (!isReplacement || error.code !== 'PEER_UNREACHABLE') printed.recover(error);
      isReplacement = true;
    };
    return resumeStream(read, onFailure, signal);
  });
}

interface StatusFields {
  readonly status?: StreamStatus;
  readonly url?: string;
  readonly cause?: RumeurError;
}

async function printItems<N extends StreamName>(
  stream: ResumingStream,
  { activity, format }: PrintedStream<N>,
  onLive: () => void,
): Promise<void> {
  await stream.started;
  if (stream.firstUrl) {
    onLive();
    printDiagnostic(`${activity} at ${stream.firstUrl}`);
  }
  for (;;) {
    const result = await stream.next();
    if (result.done) return;
    const { status, url = '', cause } = result.value as StatusFields;
    if (status) printDiagnostic(describeStatus(status, url, cause));
    else await print(format(result.value as unknown as ItemOf<N, 'stored'>));
    if (status === 'reconnected') printDiagnostic(`${activity} at ${url}`);
  }
}

function describeStatus(status: StreamStatus, url: string, cause: RumeurError | undefined): string {
  if (cause) return `cannot resume yet: ${cause.message}`;
  if (status === 'disconnected') return `lost the connection to ${url}; reconnecting`;
  if (status === 'reconnected') return `reconnected to ${url}; resuming`;
  return 'messages may be missing here';
}
