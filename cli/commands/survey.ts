import { setTimeout as sleep } from 'node:timers/promises';
import {
  answering,
  isBehind,
  lackOf,
  conditionOf,
  groupsOf,
  namesById,
} from '../../console/network/peer-conditions.js';
import { findingsOf } from '../../console/network/health-checks.js';
import { BEHIND_MS } from '../../src/services/diagnostics/metrics-recorder.js';
import type { Survey } from '../../src/contract/types/diagnostics.js';
import type { CommandModule } from '../command.js';
import { print, shownName } from '../output.js';
import { table } from '../format/table.js';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `What the console's first page says: what is wrong, the worst first, and a row for each peer. Where status
tells what one peer knows, this asks them all.`,
    examples: ['config1 survey', 'config1 survey --json'],
  },

  async run({ session }) {
    const client = await session.connect();
    const ask = async (): Promise<Survey> => (await client.call('survey', {})).value as Survey;
    let survey = await ask();
    // Whether what somebody lacks is just on its way takes a second look.
    if (answering(survey).some((peer) => lackOf(peer) > 0 && !isBehind(peer)))
      survey = await sleep(BEHIND_MS).then(ask);
    await print(session.json ? `${JSON.stringify(survey)}\n` : textOf(survey));
    return undefined;
  },
};

function textOf(survey: Survey): string {
  const [groups, names] = [groupsOf(survey), namesById(survey)];
  const rows = survey.peers.map((peer) => [
    peer.name,
    peer.url ?? '-',
    conditionOf(peer, survey, groups).note ?? 'in sync',
    peer.status?.links
      .map((link) => names.get(link.peer) ?? link.peer)
      .sort()
      .join(' ') ?? '-',
  ]);
  const sentences = findingsOf(survey).map(
    ({ sentence, hint }) => `${shownName(sentence)}\n${hint === undefined ? '' : `  ${shownName(hint)}\n`}`,
  );
  return `${sentences.join('')}\n${table(['name', 'url', 'state', 'links'], rows)}`;
}
