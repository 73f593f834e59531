import type { BenchPeer, BenchPeerSettings } from './bench-peer.ts';

const REDIS_BATCHING = {
  redis: 'corked',
  'redis-auto': 'auto',
  'redis-everysec': 'auto',
  'redis-tuned': 'none',
} as const;

/**
 * Loads the modules of one system, and returns a function that opens a peer. A peer process loads no other
 * system, because that would add to its memory and its start-up time.
 */
export async function importSystem(settings: BenchPeerSettings): Promise<() => Promise<BenchPeer>> {
  const { variant, peers, server = { port: 0 } } = settings;
  switch (variant) {
    case 'none':
    case 'bare':
      throw new Error(`the system '${variant}' runs only inside the web application`);
    case 'plain': {
      const { BaselinePeer } = await import('./baseline-peer.ts');
      return () => BaselinePeer.open(peers);
    }
    case 'redis':
    case 'redis-everysec':
    case 'redis-tuned':
    case 'redis-auto': {
      const { RedisPeer } = await import('./redis-peer.ts');
      const [primary] = peers;
      return () => RedisPeer.open(server, primary, REDIS_BATCHING[variant]);
    }
    case 'nats': {
      const { NatsPeer } = await import('./nats-peer.ts');
      return () => NatsPeer.open(server);
    }
    case 'etcd': {
      const { EtcdPeer } = await import('./etcd-peer.ts');
      return () => Promise.resolve(new EtcdPeer(server));
    }
    case 'fsync':
    case 'buffered':
    case 'memory':
    case 'before': {
      const { findCheckout, importLibrary, RumeurPeer } = await import('./rumeur-peer.ts');
      const library = await importLibrary(findCheckout(settings));
      return () => RumeurPeer.open(library, settings);
    }
  }
}
