// A reader tries many samples on one cluster, so a sample must not take a name in a way that makes another one throw.
import { expect, it } from 'vitest'
import { documentPaths, readDocument } from './documents.ts'
import { samplesOfDocument } from './samples/sample.ts'

interface Use {
  readonly path: string
  readonly name: string
  readonly use: string
}

/** The groups `name` and `use` of each match in the samples that connect to the reader's cluster. */
function usesOf(...patterns: readonly RegExp[]): readonly Use[] {
  return documentPaths()
    .filter((path) => /^(README|docs\/(start|guides)\/)/.test(path))
    .flatMap((path) => samplesOfDocument(path, readDocument(path)))
    .filter(({ text }) => !/vltava\/(testing|server)/.test(text))
    .flatMap(({ path, text }) =>
      patterns
        .flatMap((pattern) => [...text.matchAll(pattern)])
        .map(({ groups }) => ({ path, name: groups!['name']!, use: groups!['use']! })),
    )
}

function expectAgreement(uses: readonly Use[]): void {
  expect(uses.length).toBeGreaterThan(10)
  expect(uses.filter((a) => uses.some((b) => a.name === b.name && a.use !== b.use))).toEqual([])
}

it('samples that create the same topic: agree about `queue` and `keyIndex`, as `ifNotExists` demands', () => {
  const creations = usesOf(
    /const (\w+) = client\.topic\('(?<name>[\w.-]+)'(?=.*?\b(?:\1|topic)\.create\((?<use>.*?)\))/gs,
    /vltava topic create (?<name>[\w.-]+)(?<use>.*)/g,
  )
  const options = [/queue/, /key-?index/i]
  expectAgreement(
    creations.map((one) => ({ ...one, use: options.filter((option) => option.test(one.use)).join() })),
  )
})

it('samples: no name is both a queue and a consumer group', () => {
  expectAgreement(usesOf(/\.(?<use>work|consume)\(\s*(?:\[.*?\], )?'(?<name>[\w-]+)'/g))
})
