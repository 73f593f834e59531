import { describe, expect, test } from '@jest/globals';
import type { LinkId, WriterId } from '../../../../src/model/base/ids.ts';
import { Plumtree } from '../../../../src/replica/broadcast/plumtree.ts';

const writerId = (letter: string): WriterId => letter.repeat(21) as WriterId;
const a = writerId('a');
const b = writerId('b');
const link = (n: number): LinkId => n as LinkId;

/** A tree with links 1 to 4. */
function createTree({ isMesh } = { isMesh: false }): Plumtree {
  const tree = new Plumtree(() => isMesh);
  for (const n of [1, 2, 3, 4]) tree.linkUp(link(n));
  return tree;
}

/** Returns the links to which the tree relays a frame. `from` is the incoming link, if there is one. */
function targets(
  tree: Plumtree,
  writer: WriterId,
  { from, hops = 2 }: { from?: number; hops?: number } = {},
): number[] {
  return [...tree.targets(writer, from as LinkId | undefined, hops)];
}

/**
 * Notifies the tree of `times` duplicate frames. Returns, for each duplicate, whether it triggered a `prune`
 * message.
 */
const duplicates = (
  tree: Plumtree,
  writer: WriterId,
  { from, times }: { from: number; times: number },
): boolean[] => Array.from({ length: times }, () => tree.duplicate(writer, link(from)));

describe('Plumtree', () => {
  test('initially floods every link except the incoming one', () => {
    const tree = createTree();
    expect(targets(tree, a)).toEqual([1, 2, 3, 4]);
    expect(targets(tree, b, { from: 2 })).toEqual([1, 3, 4]);
  });

  test('prunes a link on the second duplicate, for that writer id only', () => {
    const tree = createTree();
    targets(tree, a, { from: 1 });
    targets(tree, b, { from: 1 });
    expect(duplicates(tree, a, { from: 2, times: 2 })).toEqual([false, true]);
    expect(targets(tree, a, { from: 1 })).toEqual([3, 4]);
    expect(targets(tree, b, { from: 1 })).toEqual([2, 3, 4]);
  });

  test('repeats the prune after every two duplicates, in case it was lost', () => {
    const tree = createTree();
    targets(tree, a, { from: 1 });
    expect(duplicates(tree, a, { from: 2, times: 6 })).toEqual([false, true, false, true, false, true]);
  });

  test('does not prune a link that delivers at least as many new writes as duplicates', () => {
    const tree = createTree();
    targets(tree, a, { from: 1 });
    for (let i = 0; i < 10; i++) {
      expect(tree.duplicate(a, link(2))).toBe(false);
      tree.delivered(a, link(2));
    }
    expect(targets(tree, a, { from: 1 })).toEqual([2, 3, 4]);
  });

  test('obeys remote prunes and grafts', () => {
    const tree = createTree();
    targets(tree, a);
    tree.prune(a, link(3));
    tree.prune(a, link(99));
    expect(targets(tree, a)).toEqual([1, 2, 4]);
    tree.graft(a, link(3));
    expect(targets(tree, a)).toEqual([1, 2, 3, 4]);
  });

  test('adds new links and forgets closed links', () => {
    const tree = createTree();
    targets(tree, a);
    tree.prune(a, link(1));
    tree.linkDown(link(1));
    tree.linkDown(link(2));
    tree.linkUp(link(5));
    tree.linkUp(link(1));
    expect(targets(tree, a)).toEqual([3, 4, 5, 1]);
  });

  test('forms a star in a full mesh, by not relaying frames that come directly from the writer', () => {
    const tree = createTree({ isMesh: true });
    expect(targets(tree, a, { from: 1, hops: 1 })).toEqual([]);
    tree.linkUp(link(5));
    expect(targets(tree, a, { from: 1, hops: 1 })).toEqual([]);
    tree.graft(a, link(3));
    expect(targets(tree, a, { from: 1, hops: 1 })).toEqual([3]);
    expect(targets(tree, b)).toEqual([1, 2, 3, 4, 5]);
  });

  test('relays to links that are added after the full mesh ends', () => {
    let isMesh = true;
    const tree = new Plumtree(() => isMesh);
    for (const n of [1, 2, 3]) tree.linkUp(link(n));
    expect(targets(tree, a, { from: 1, hops: 1 })).toEqual([]);
    isMesh = false;
    tree.linkUp(link(4));
    expect(targets(tree, a, { from: 1, hops: 1 })).toEqual([4]);
  });

  test('keeps the state of a link when linkUp() is called for it twice', () => {
    const tree = createTree({ isMesh: true });
    targets(tree, a, { from: 1, hops: 1 });
    tree.graft(a, link(3));
    tree.linkUp(link(3));
    expect(targets(tree, a, { from: 1, hops: 1 })).toEqual([3]);
  });

  test('does not prune the last eager link while a pruned link still delivers new writes', () => {
    const tree = createTree();
    targets(tree, a, { from: 1 });
    tree.delivered(a, link(1));
    expect(duplicates(tree, a, { from: 2, times: 2 })).toEqual([false, true]);
    // The neighbour on link 2 has not received the `prune` message yet. That neighbour now becomes the first
    // to deliver new writes.
    tree.delivered(a, link(2));
    expect(duplicates(tree, a, { from: 1, times: 3 })).toEqual([false, false, false]);
    tree.delivered(a, link(1));
    expect(targets(tree, a, { from: 3 })).toEqual([1, 4]);
  });

  test('restores a pruned link that keeps delivering new writes', () => {
    const tree = createTree();
    targets(tree, a, { from: 1 });
    duplicates(tree, a, { from: 2, times: 2 });
    for (let i = 0; i < 8; i++) {
      expect(targets(tree, a, { from: 1 })).toEqual([3, 4]);
      tree.delivered(a, link(2));
    }
    expect(targets(tree, a, { from: 1 })).toEqual([2, 3, 4]);
  });

  test('becomes a star when the mesh is complete', () => {
    let isMesh = false;
    const tree = new Plumtree(() => isMesh);
    for (const n of [1, 2, 3]) tree.linkUp(link(n));
    expect(targets(tree, a, { from: 1, hops: 1 })).toEqual([2, 3]);
    duplicates(tree, a, { from: 2, times: 2 });
    expect(targets(tree, a, { from: 1, hops: 1 })).toEqual([3]);
    isMesh = true;
    expect(targets(tree, a, { from: 1, hops: 1 })).toEqual([]);
    // A `graft` message shows that the neighbour has no link to the writer. The local peer therefore keeps
    // relaying writes to that neighbour.
    tree.graft(a, link(3));
    expect(targets(tree, a, { from: 1, hops: 1 })).toEqual([3]);
  });

  test('relays in a full mesh if the frame did not come directly from the writer', () => {
    const mesh = createTree({ isMesh: true });
    expect(targets(mesh, a, { from: 1, hops: 2 })).toEqual([2, 3, 4]);
    // A response to a `graft` message is not relayed, because the other peers received the original `push`
    // message.
    const freshMesh = createTree({ isMesh: true });
    expect(targets(freshMesh, a, { from: 1, hops: 0 })).toEqual([]);
  });

  test('keeps the trees of active writer ids when many others write only once', () => {
    const tree = createTree();
    targets(tree, a, { from: 1 });
    duplicates(tree, a, { from: 2, times: 2 });
    for (let i = 0; i < 20_000; i++) {
      targets(tree, String(i).padStart(21, '0') as WriterId);
      if (i % 1000 === 0) targets(tree, a, { from: 1 });
    }
    expect(targets(tree, a, { from: 1 })).toEqual([3, 4]);
  });
});
