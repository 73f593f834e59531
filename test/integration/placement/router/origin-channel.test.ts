import { expect, test } from '@jest/globals';
import { STORED_CODEC } from '../../../../src/contract/value-codec.ts';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import type { Caller } from '../../../../src/services/define-operation.ts';
import { OriginChannel } from '../../../../src/services/placement/forwarding/origin-channel.ts';
import type { PacketOf, RelayStream } from '../../../../src/services/placement/forwarding/relay-stream.ts';

test('a late reply to a closed channel does not answer a call of the channel that replaced it', async () => {
  const sent: PacketOf<'call'>[] = [];
  const stream = { send: (packet: PacketOf<'call'>) => sent.push(packet) } as unknown as RelayStream;
  const caller = { auth: {}, codec: STORED_CODEC } as Caller;
  const closed = new OriginChannel(7, stream, () => undefined);
  const lost = closed.call(caller, 'get', ['a'], {});
  closed.close(new RumeurError('PEER_UNREACHABLE', 'the holder does not respond'));
  await expect(lost).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });

  const reopened = new OriginChannel(7, stream, () => undefined);
  const reply = reopened.call(caller, 'get', ['b'], {});
  for (const { channel, id, args } of sent.filter((packet) => 'args' in packet)) {
    reopened.receive({ type: 'reply', channel, id, reply: { value: args[0] } });
  }
  expect(await reply).toEqual({ value: 'b' });
});
