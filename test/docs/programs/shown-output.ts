// Compares the output that a page shows with what a command has printed.
import { expect } from 'vitest'
import type { CodeBlock } from '../markdown.ts'

/** The output that stands after a block, before the next program or command. */
export function outputAfter(blocks: readonly CodeBlock[], block: CodeBlock): string | null {
  const next = blocks[blocks.indexOf(block) + 1]
  return next?.language === 'text' ? next.text : null
}

/** A page may leave lines out. Numbers, their units and the widths of columns differ from run to run. */
export function expectShown(shown: string, printed: string): void {
  const shapes = (text: string): readonly string[] =>
    text
      .split('\n')
      .map((line) =>
        line
          .replaceAll(/\d[\d,.]*(?: (?:m?s|[KMG]?i?B)\b)?/g, '0')
          .replaceAll(/ +/g, ' ')
          .trim(),
      )
      .filter(Boolean)
  expect(shapes(printed), printed).toEqual(expect.arrayContaining([...shapes(shown)]))
}
