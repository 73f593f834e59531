import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { Move } from '../../src/contract/types/demo-topology.js';
import type { Survey } from '../../src/contract/types/diagnostics.js';
import { Problem, useAction } from '../base/use-action.js';
import { Client } from '../base/client.js';
import { useKeys } from '../base/hooks.js';
import type { PageProps } from '../base/page-props.js';
import { amend, href } from '../base/route.js';
import { Sign } from '../base/status-icon.js';
import { PeerMap } from '../visualization/peer-map.js';
import type { MapLink } from '../visualization/model.js';
import { usePlayhead } from '../visualization/playhead.js';
import { TimeLine } from '../visualization/timeline.js';
import { conditionOf, groupsOf, namesById, realmsOf } from './peer-conditions.js';
import { FirstSteps } from './demo-checklist.js';
import { type Finding, findingsOf, type Remedy } from './health-checks.js';
import { Leaders } from './leader-status.js';
import { linksOf } from './links.js';
import { Peers } from './peer-list.js';
import { useShown } from './use-selected-write.js';
import { Writes } from './recent-writes.js';

const PLAYS_MS = 2_600;

export function NetworkPage(props: PageProps): VNode {
  const { survey, route } = props;
  const head = usePlayhead(PLAYS_MS);
  const { trace, arrivals, error, show } = useShown(props, head);
  const action = useAction();
  const { findings, peers, links, realms } = useMemo(() => viewOf(survey), [survey]);
  const open = peers.find(({ name }) => name === route.query['peer']);
  const writer = namesById(survey).get(trace?.by ?? '');
  const play = (move: Move): void => action.run(() => carrierOf(move, props).call('play', move));
  const touch = (touched: readonly MapLink[], by: 'click' | 'line'): void => {
    const heals = by === 'click' && touched.some(({ state }) => state === 'cut' || state === 'slow');
    const named = links.filter((link) => touched.includes(link)).map(({ names }) => names);
    if (named.length > 0) play({ do: heals ? 'heal' : 'cut', links: named });
  };
  useKeys({ Escape: () => amend({ peer: undefined, write: undefined }) });
  return (
    <>
      <Headline findings={findings} play={play} />
      <Problem error={action.error ?? error} />
      <div class="columns">
        <div>
          {survey.scene && (
            <div class="tools">
              <small>A demo: draw a line across links to cut them</small>
              <button class="btn small" onClick={() => play({ do: 'slow', delayMs: 100 })}>
                Slow all by 100 ms
              </button>
              <button class="btn small" onClick={() => play({ do: 'heal' })}>
                Heal all
              </button>
            </div>
          )}
          <PeerMap
            {...{ peers, links, arrivals, head }}
            open={open?.id}
            onPeer={({ name }) => amend({ peer: name === open?.name ? undefined : name })}
            onLinks={survey.scene && touch}
          />
          {trace ? (
            <TimeLine {...{ peers, arrivals, head }}>
              <code class="subject">{trace.key ?? trace.version}</code>{' '}
              {writer !== undefined && <span class="soft">written at {writer},</span>}
            </TimeLine>
          ) : (
            <p class="time-line soft">Here you will see when each peer gets a write, and from whom.</p>
          )}
          {realms.map((realm) => (
            <Leaders key={realm.bucket} realm={realm} />
          ))}
        </div>
        <div class="side">
          <Writes {...props} shown={trace} onWritten={show} />
          <Peers {...props} {...{ peers, links, arrivals, play }} open={open?.id} />
          {survey.scene && <FirstSteps survey={survey} scene={survey.scene} />}
        </div>
      </div>
    </>
  );
}

function viewOf(survey: Survey) {
  const groups = groupsOf(survey);
  const realms = realmsOf(survey, groups);
  const peers = survey.peers.map((peer) => {
    const led = realms.filter(({ leader }) => leader === peer).map(({ bucket }) => bucket);
    return {
      ...peer,
      note: led.length > 0 ? `leads ${led.join(', ')}` : undefined,
      ...conditionOf(peer, survey, groups),
    };
  });
  return { findings: findingsOf(survey), peers, links: linksOf(survey), realms };
}

/** A peer cannot tell that it has been stopped. */
function carrierOf(move: Move, { client, survey }: PageProps): Client {
  if (!('peer' in move) || move.peer !== namesById(survey).get(survey.self)) return client;
  const other = survey.scene?.peers.find(({ name, state }) => name !== move.peer && state === 'running');
  return other ? Client.at(other.url) : client;
}

function Headline({
  findings,
  play,
}: {
  readonly findings: readonly [Finding, ...Finding[]];
  readonly play: (move: Move) => void;
}): VNode {
  const [worst, ...others] = findings;
  return (
    <>
      <div class="headline">
        <Sign state={worst.state} size={28} />
        <div>
          <h1>{worst.sentence}</h1>
          <p>{worst.detail}</p>
          {worst.hint !== undefined && <p>What to do: {worst.hint}</p>}
          <ul class="also">
            {others.map(({ state, sentence }, i) => (
              <li key={i}>
                <Sign state={state} size={14} />
                {sentence}
              </li>
            ))}
          </ul>
        </div>
        {worst.remedy && <Help remedy={worst.remedy} play={play} />}
      </div>
      {/* Without the seconds, which would be read out each time. */}
      <p class="unseen" role="status">
        {worst.sentence.replace(/, for .*/, '')}
      </p>
    </>
  );
}

function Help({ remedy, play }: { readonly remedy: Remedy; readonly play: (move: Move) => void }): VNode {
  switch (remedy.do) {
    case 'heal':
      return (
        <button class="btn main" onClick={() => play(remedy)}>
          Heal all links
        </button>
      );
    case 'start':
      return (
        <button class="btn main" onClick={() => play({ do: 'start', peer: remedy.peer })}>
          Start {remedy.peer}
        </button>
      );
    case 'look':
      return (
        <a class="btn" href={href(['network'], { peer: remedy.peer })}>
          Look at {remedy.peer}
        </a>
      );
    case 'settle':
      return (
        <a class="btn main" href={href(['data', remedy.bucket], { conflicts: '1' })}>
          Choose
        </a>
      );
  }
}
