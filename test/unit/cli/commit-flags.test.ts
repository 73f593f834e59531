import { expect, test } from '@jest/globals';
import { type CommandContext, parseCommitFlags } from '../../../cli/command.ts';

test.each([
  { timeoutMs: 10_000, peerTimeoutMs: 9_000 },
  { timeoutMs: 1_000, peerTimeoutMs: 750 },
  { timeoutMs: 100, peerTimeoutMs: 50 },
])(
  'with --timeout $timeoutMs, the peer waits $peerTimeoutMs ms for a quorum',
  ({ timeoutMs, peerTimeoutMs }) => {
    const context = { options: { acks: '2' }, cliSession: { options: { timeoutMs } } };
    const options = parseCommitFlags(context as unknown as CommandContext);
    expect(options).toEqual({ acks: 2, timeoutMs: peerTimeoutMs });
  },
);
