// Holds docs/reference/client-api.md and the pages in docs/reference/client/ to the types and TSDoc comments of the source.
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, it } from 'vitest'
import { REPOSITORY_ROOT } from '../tidy/real-tree.ts'
import { docOf, parseDocComment } from './api/doc-comment.ts'
import { optionPaths } from './api/option-paths.ts'
import { PAGES, pageOf } from './api/pages.ts'
import { loadPublicApi } from './api/public-api.ts'
import { generateReference, type Reference } from './api/reference.ts'
import { API_DIRECTORY, expectGenerated, expectGeneratedPage } from './documents.ts'

const INDEX = 'docs/reference/client-api.md'

const api = loadPublicApi()
const exports = [...api.exports.values()]

describe('the exports of the package', () => {
  it('each: belongs to a page', () => {
    const homeless = exports.filter((one) => pageOf(one) === undefined)
    expect(
      homeless.map(({ name, path }) => `${name} of ${path}`),
      'extend the sources of a page in test/docs/api/pages.ts',
    ).toEqual([])
  })

  it('each: has one name', () => {
    expect(exports.flatMap(({ aliases }) => aliases)).toEqual([])
  })

  it('the main ones: have an @example', () => {
    const hasExample = (name: string, file: string): boolean =>
      exports
        .filter((one) => one.name === name && pageOf(one)?.file === file)
        .some(({ symbol }) => symbol.declarations!.some((one) => docOf(one).examples.length > 0))
    expect(
      PAGES.flatMap(({ file, main }) =>
        main.filter((name) => !name.endsWith('Options') && !hasExample(name, file)),
      ),
    ).toEqual([])
  })
})

describe('the options of typed topics and their workers', () => {
  it.each([
    ['Client', 'topic.consume.consumer.autoCommitIntervalMs'],
    ['Reader', 'topic.records.consumer.maxWaitMs'],
  ])("%s: each one in milliseconds -> also has a name without Ms that takes '30s'", (name, known) => {
    const { checker } = api
    const owner = checker.getDeclaredTypeOfSymbol(exports.find((one) => one.name === name)!.symbol)
    const options = optionPaths(api, owner.getProperty('topic')!, ['Producer'])
    // A timestamp is a point in time, for which there is `Date`.
    const inMs = [...options.keys()].filter((path) => /(?<!timestamp)Ms$/.test(path))
    const takesDuration = (type = checker.getNeverType()): boolean =>
      checker.isTypeAssignableTo(checker.getStringLiteralType('30s'), type)
    expect(inMs).toContain(known)
    expect(
      inMs.filter((path) => !takesDuration(options.get(path.slice(0, -2)))),
      'use durationOption, or WithDurations and resolveWithDurations',
    ).toEqual([])
  })
})

describe('the client API reference', () => {
  let reference: Reference

  beforeAll(() => {
    reference = generateReference(api)
  })

  it.each(PAGES)('$file: as in the source', ({ file }) => {
    expectGeneratedPage(`${API_DIRECTORY}/${file}`, reference.pages.get(file)!)
  })

  it('its directory: holds no other page', () => {
    expect(readdirSync(join(REPOSITORY_ROOT, API_DIRECTORY)).sort()).toEqual(
      [...reference.pages.keys()].sort(),
    )
  })

  it('its index: lists every page and every export', () => {
    expectGenerated({ path: INDEX, name: 'pages', body: reference.pageTable })
    expectGenerated({ path: INDEX, name: 'exports', body: reference.exportList })
  })

  it('a type that is mapped from an option table: has a row for each option, with its comment', () => {
    expect(reference.pages.get('producer.md')).toMatch(
      /^\| `lingerMs` \| `number` \| How long .*default 0\. \|$/m,
    )
  })

  it('a method that is printed as a call on admin: exists under that path', () => {
    const { checker } = api
    const client = checker.getDeclaredTypeOfSymbol(exports.find(({ name }) => name === 'Client')!.symbol)
    const exists = (path: string): boolean => {
      let type = client
      for (const name of path.split('.')) {
        const member = type.getProperty(name)
        if (member === undefined) return false
        type = checker.getTypeOfSymbol(member)
      }
      return true
    }
    const calls = [...reference.pages.values()].join('\n').match(/\badmin(?:\.\w+)+(?=\()/g)!
    expect(calls).toContain('admin.restores.start')
    expect([...new Set(calls)].filter((path) => !exists(path))).toEqual([])
  })

  it('internal constructors, private members and the machinery of option tables: on no page', () => {
    const text = [...reference.pages.values()].join('\n')
    expect(
      text.match(/new (?:Client|Admin|NodeServer)\(|\bInternal\b|`#\w|OptionsInput|\bOption</g),
    ).toBeNull()
  })
})

describe('a TSDoc comment', () => {
  it('is split into its tags, with wrapped lines joined and code left as it is', () => {
    const example = "```ts\nimport { trace } from '@opentelemetry/api'\n\n  trace\n```"
    const lines = ['One', 'line (SEC-36).', '- a', '- b', '@param key the', '  key', '@throws X', '@example']
    const comment = `/**\n${[...lines, ...example.split('\n')].map((line) => ` * ${line}`.trimEnd()).join('\n')}\n */`
    expect(parseDocComment(comment)).toEqual({
      summary: 'One line.\n- a\n- b',
      params: new Map([['key', 'the key']]),
      returns: '',
      throws: ['X'],
      examples: [example],
      isInternal: false,
    })
  })
})
