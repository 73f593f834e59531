import { expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { ROOT } from '../../tools/markdown.ts';

/** Types the commands, and returns each printed block of books. */
function runShops(commands: string[]) {
  const input = `${commands.join('\n')}\n`;
  const output = execFileSync(process.execPath, [join(ROOT, 'examples/shops/start.mjs')], {
    input,
  }).toString();
  const blocks = output.matchAll(/^(?:> )?(office|lyon|nice)\n((?: {2}.*\n){4})/gm);
  return { output, books: Array.from(blocks, ([, , rows]) => rows) };
}

test('the shops keep right books through a cut, and an erasure reaches the shop that is cut off', () => {
  const cut = ['cut lyon', 'sell lyon latte zoe', 'rename lyon latte Grand latte', 'price office latte 550'];
  const erasure = ['cut lyon', 'cut nice', 'sell lyon latte zoe', 'erase zoe', 'heal lyon', 'heal nice'];
  const { output, books } = runShops([...cut, 'books', 'heal lyon', 'books', ...erasure, 'books']);

  expect(books).toHaveLength(9);
  expect(books[0]).toContain('orders    lyon 0, nice 0');
  expect(books[1]).toContain('orders    lyon 1');
  expect(output).toMatch(/The office has the writes of lyon up to \d/);
  expect(books[3]).toContain('orders    lyon 1, nice 0');
  for (const healed of books.slice(3, 6)) {
    expect(healed).toContain('latte {"name":"Grand latte","price":550}');
    expect(healed).toContain('lyon/latte 99');
    expect(healed).toContain('zoe/points 4');
  }
  expect(books[6]).toContain('orders    lyon 0, nice 0');
  for (const erased of books.slice(6)) {
    expect(erased).toContain('lyon/latte 98');
    expect(erased).toContain('points    none');
  }
});
