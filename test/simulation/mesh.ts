import { activeLinks } from '../../src/replica/core/replica-core.ts';
import type { World } from '../../simulator/world.ts';

/** Returns whether all running peers are connected to each other, with no half-open links. */
export const isFullMesh = ({ running, network }: World): boolean =>
  running.every((peer) => {
    const { core } = peer.replica;
    if (activeLinks(core).length !== running.length - 1) return false;
    return [...core.links.values()].every(({ id, closing }) => closing || network.isHealthy(id));
  });
