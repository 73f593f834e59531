import { Connection } from '../../client/connection.ts';
import { toProtocol18Options } from '../../contract/operations/protocol-18-options.ts';
import { isRecord } from '../../model/base/is-json.ts';

/** A connection to an owner of the last release. The processes of a host cannot upgrade their owner first. */
export class Protocol18Connection extends Connection {
  override readonly send: Connection['send'] = (event, args, header, timeoutMs) => {
    const options = args.at(-1);
    const known = isRecord(options) ? args.with(-1, toProtocol18Options(event, options)) : args;
    return super.send(event, known, header, timeoutMs);
  };
}
