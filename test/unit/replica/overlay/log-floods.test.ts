import { expect, test } from '@jest/globals';
import type { ReplicaInput, LogEvent } from '../../../../src/replica/core/inputs-and-effects.ts';
import { TestReplica } from '../builders.ts';
import { buildFakeAddresses, RARE_PINGS } from './partial-view-builders.ts';

/** A replica that records its log events above debug level. */
class LoggingReplica extends TestReplica {
  readonly logged: LogEvent[] = [];

  override handle(input: ReplicaInput): ReturnType<TestReplica['handle']> {
    const step = super.handle(input);
    this.logged.push(...step.logEvents.filter(({ level }) => level !== 'debug'));
    return step;
  }

  count(event: string): number {
    return this.logged.filter((logEvent) => logEvent.event === event).length;
  }
}

const createReplica = (settings: ConstructorParameters<typeof TestReplica>[0] = {}): LoggingReplica =>
  new LoggingReplica({ links: 64, addresses: 4_096, ...RARE_PINGS, ...settings });

test('limits dial failure logs for gossiped addresses, and logs a configured address once', () => {
  const subject = createReplica({ peers: ['http://config:1'] });
  const link = subject.connect('A');
  subject.receive(link, { type: 'peers', addresses: buildFakeAddresses(0, 500) });
  for (let i = 0; i < 200; i++) {
    subject.advance(10);
    for (const url of subject.dials.splice(0)) {
      if (url !== 'http://config:1') subject.handle({ kind: 'dialFailed', url, reason: 'refused' });
    }
  }
  expect(subject.count('dial-failed')).toBeGreaterThan(20);
  expect(subject.count('dial-failed')).toBeLessThan(40);
  for (let i = 0; i < 2; i++) {
    subject.handle({ kind: 'dialFailed', url: 'http://config:1', reason: 'refused' });
  }
  expect(subject.logged.filter(({ message }) => message.includes('http://config:1'))).toHaveLength(1);
});

test('limits the logs when peers connect and disconnect continuously', () => {
  const subject = createReplica();
  for (let i = 0; i < 1_000; i++) {
    subject.now += 10;
    const peer = String(1_000 + i).padStart(21, 'A');
    const link = subject.connect('A', { hello: { peer } as never });
    subject.handle({ kind: 'linkClosed', link, reason: 'gone' });
  }
  expect(subject.count('connected')).toBeGreaterThan(60);
  expect(subject.logged.length).toBeLessThan(150);
});

test('logs only once per host when links are refused because of the link limit or a missing hello', () => {
  const subject = createReplica({ links: 2 });
  for (const letter of ['A', 'B']) subject.connect(letter);
  for (const letter of ['C', 'D', 'E']) subject.connect(letter, { remote: '10.0.0.7 port 1' });
  expect(subject.count('link-refused')).toBe(1);
  for (let i = 0; i < 3; i++) subject.open({ remote: `10.0.0.8 port ${i}` });
  subject.advance(6_000);
  subject.open({ remote: '10.0.0.9 port 1' });
  subject.advance(6_000);
  expect(subject.count('link-refused')).toBeGreaterThanOrEqual(3);
  expect(subject.count('link-refused')).toBeLessThanOrEqual(4);
});
