import { Connection } from '../../client/connection.ts';
import type { CallHeader } from '../../contract/client-handshake.ts';
import type { Reply } from '../../contract/operation.ts';
import type { Encoding, EventName, ReplyOf } from '../../contract/operations/operation-map.ts';
import type { Options } from '../../contract/shared-options.ts';
import { callProtocol18 } from '../../contract/operations/protocol-18-options.ts';
import { isRecord } from '../../model/base/is-json.ts';

/** A connection to an owner of the last release. The processes of a host cannot upgrade their owner first. */
export class Protocol18Connection extends Connection {
  override send<N extends EventName, E extends Encoding>(
    event: N,
    args: readonly unknown[],
    header: CallHeader,
    timeoutMs: number,
  ): Promise<ReplyOf<N, E>> {
    const options = args.at(-1);
    if (!isRecord(options)) return super.send(event, args, header, timeoutMs);
    const send = (name: string, known: Options): Promise<Reply> =>
      super.send(name as N, args.with(-1, known), header, timeoutMs);
    return callProtocol18(event, options, send) as Promise<ReplyOf<N, E>>;
  }
}
