import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { encodeUtf8, previewText } from '../../../console/records/logic/formats.ts'
import {
  type OutlineOptions,
  outlineJson,
  tokenizeJson,
} from '../../../console/records/logic/json-outline.ts'

const OPEN: OutlineOptions = { isFolded: () => false, maxLines: 1e6, maxChars: 1e9, tokenMaxChars: 1e9 }
const outline = (json: string, options: Partial<OutlineOptions> = {}) =>
  outlineJson(json, { ...OPEN, ...options })
const indented = (json: string, options: Partial<OutlineOptions> = {}): string[] =>
  outline(json, options).lines.map(({ depth, text }) => '  '.repeat(depth) + text)

describe('JSON outline', () => {
  it('large numbers, repeated and numeric keys -> as written', () => {
    expect(indented(' {"2" :9007199254740993,\r\n"1":1.0,"1":1e999,"e":[ ] } ')).toEqual([
      '{',
      '  "2": 9007199254740993,',
      '  "1": 1.0,',
      '  "1": 1e999,',
      '  "e": []',
      '}',
    ])
  })

  it('any value -> indented as by JSON.stringify, and every line has tokens', () => {
    fc.assert(
      fc.property(fc.jsonValue(), fc.nat(2), (value, space) => {
        const lines = indented(JSON.stringify(value, null, space))
        expect(lines.join('\n')).toBe(JSON.stringify(value, null, 2))
        expect(lines.filter((line) => tokenizeJson(line) === null)).toEqual([])
      }),
      { seed: 1, numRuns: 300 },
    )
  })

  it('a folded array with brackets and commas in its strings -> one line that counts its entries', () => {
    const { lines } = outline(String.raw`{"a":["],\"",{"b":[1,2]},3],"c":1}`, {
      isFolded: (_, depth) => depth > 0,
    })
    expect(lines.map(({ text, fold }) => [text, fold])).toEqual([
      ['{', 'open'],
      ['"a": […],', { hiddenEntries: 3 }],
      ['"c": 1', null],
      ['}', null],
    ])
  })

  it('200,000 levels -> one page of lines; folded, the field after them', () => {
    const json = `{"deep":${'['.repeat(200_000)}${']'.repeat(200_000)},"last":1}`
    const { lines, hasMoreLines } = outline(json, { maxLines: 50 })
    expect([lines.length, hasMoreLines]).toEqual([50, true])
    expect(indented(json, { isFolded: (_, depth) => depth > 0 })).toEqual([
      '{',
      '  "deep": […],',
      '  "last": 1',
      '}',
    ])
  })

  it.each([
    ['["abcdefgh",1]', '"abcd…",'],
    [String.raw`["abc\"def",1]`, '"abc…",'],
    ['["abc😀def",1]', '"abc…",'],
    ['[123456789,1]', '12345…,'],
  ])('a long token in %s -> %s', (json, line) => {
    const { lines, hasCutToken } = outline(json, { tokenMaxChars: 5 })
    expect([lines[1]!.text, lines[2]!.text, hasCutToken]).toEqual([line, '1', true])
  })
})

describe('JSON tokens', () => {
  it('each kind -> named', () => {
    const tokens = tokenizeJson('{"a": "b:", "c":[-1e3,null]}')!.filter(({ kind }) => kind !== 'punctuation')
    expect(tokens.map(({ kind, text }) => `${kind} ${text}`)).toEqual([
      'key "a"',
      'string "b:"',
      'key "c"',
      'number -1e3',
      'literal null',
    ])
  })

  it.each(['[INFO] started', '[2026-01-01] 5', '{a: 1}'])('%s -> no JSON', (text) => {
    expect(tokenizeJson(text)).toBeNull()
  })

  it('a preview that is cut anywhere -> still JSON', () => {
    const tail = String.raw`","k\"":[false,-1.5e-7,null,"\\ž"]}`
    for (let padding = 195; padding < 240; padding++)
      expect(tokenizeJson(previewText(encodeUtf8(`{"":"${'x'.repeat(padding)}${tail}`)))).not.toBeNull()
  })
})
