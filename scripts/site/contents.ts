// The sidebar and llms.txt. Both come from the tables of docs/README.md, so a page is listed in one place only.
import { posix } from 'node:path'

export const INDEX = 'docs/README.md'

export interface Entry {
  readonly title: string
  /** Relative to the root of the repository. */
  readonly path: string
  readonly summary: string
}

export interface Part {
  readonly title: string
  readonly entries: readonly Entry[]
}

/** The npm package lacks these pages, so its index cannot link to them. */
const FOR_CONTRIBUTORS: Part = {
  title: 'Project',
  entries: [
    { title: 'Benchmarks', path: 'benchmarks/README.md', summary: 'Vltava beside Kafka, NATS and BullMQ' },
    { title: 'Contributing', path: 'CONTRIBUTING.md', summary: 'How to make a first change' },
    { title: 'Architecture', path: 'docs/internals/architecture.md', summary: 'How the code is organized' },
    { title: 'Decisions', path: 'docs/internals/decisions.md', summary: 'Why Vltava is built this way' },
  ],
}

/** @param index the text of docs/README.md, which has a heading and a table for each part */
export function partsOf(index: string): readonly Part[] {
  const parts = index
    .split(/^## /m)
    .slice(1)
    .map((section) => ({ title: section.split('\n')[0]!, entries: entriesOf(section) }))
  return [...parts.filter(({ entries }) => entries.length > 0), FOR_CONTRIBUTORS]
}

function entriesOf(section: string): readonly Entry[] {
  return [...section.matchAll(/^\| \[(.+?)\]\((.+?)\) \| (.+) \|$/gm)].map(([, title, link, summary]) => ({
    title: title!,
    path: posix.join(posix.dirname(INDEX), link!),
    summary: summary!,
  }))
}

/** In the format of https://llmstxt.org. The links lead to the Markdown files, which the site serves beside its pages. */
export function llmsText(description: string, parts: readonly Part[]): string {
  const sections = parts.map(({ title, entries }) =>
    [`## ${title}\n`, ...entries.map((one) => `- [${one.title}](${one.path}): ${one.summary}`)].join('\n'),
  )
  return `${['# Vltava', `> ${description}`, 'Begin with [the README](README.md).', ...sections].join('\n\n')}\n`
}
