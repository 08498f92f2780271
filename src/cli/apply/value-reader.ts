// Parses an apply file into a tree of values with line numbers, and reads typed values from that tree.

import {
  Composer,
  type CST,
  type Document,
  isAlias,
  isMap,
  isScalar,
  Lexer,
  LineCounter,
  type ParsedNode,
  Parser,
  type Scalar,
  type YAMLMap,
  YAMLParseError,
} from 'yaml'
import { formatCount } from '../../base/display.ts'
import { editDistance } from '../../base/parsing.ts'
import { VltavaError } from '../../model/errors.ts'
import { APPLY_FILE_DEPTH_MAX, APPLY_FILE_VALUES_MAX } from '../../model/limits.ts'
import { countEntries, firstSyntaxError } from '../../server/yaml-syntax.ts'
import { UsageError } from '../terminal/terminal.ts'
import type { Located, Problem } from './apply-file.ts'

/** A file with this many problems is the wrong file, and each suggestion takes time. */
const SUGGESTIONS_MAX = 100
const KIND_NAMES = { text: 'one value', null: 'no value', list: 'a list', map: 'keys and values' } as const

export type Fields<Key extends string> = { readonly [K in Key]?: YamlValue }

/** Reads typed values from a parsed apply file. It collects problems instead of throwing, so that one run reports all of them. */
export class ValueReader {
  readonly problems: Problem[] = []

  report(line: number | null, message: string): null {
    this.problems.push({ line, message })
    return null
  }

  /** Runs a validation that throws, and reports its message. */
  check<Result>(line: number, validate: () => Result): Result | null {
    try {
      return validate()
    } catch (error) {
      if (!(error instanceof VltavaError || error instanceof UsageError)) throw error
      return this.report(line, error.message.replace(/\.?$/, '.'))
    }
  }

  entries(value: YamlValue, what: string, example: string): ReadonlyMap<string, YamlEntry> | null {
    if (value.kind === 'map') return value.entries
    return this.report(
      value.line,
      `${what} must have keys and values, such as "${example}", but has ${KIND_NAMES[value.kind]}.`,
    )
  }

  /** Returns the known keys of a map, and reports the others. `meant` gives the advice for a common mistake that is not a misspelling. */
  fields<Key extends string>(
    entries: ReadonlyMap<string, YamlEntry>,
    keys: readonly Key[],
    meant: (key: string) => string | undefined = () => undefined,
  ): Fields<Key> {
    const fields: { [K in Key]?: YamlValue } = {}
    for (const [name, { line, value }] of entries) {
      const key = keys.find((known) => known === name)
      if (key !== undefined) fields[key] = value
      else
        this.report(
          line,
          `Unknown key ${quote(name)}. ${meant(name) ?? this.suggestion(name, keys) ?? `Use ${keys.join(', ')}.`}`,
        )
    }
    return fields
  }

  suggestion(given: string, known: readonly string[]): string | null {
    if (this.problems.length >= SUGGESTIONS_MAX) return null
    const letters = (name: string): string =>
      name
        .slice(0, 100)
        .toLowerCase()
        .replaceAll(/[-_. ]/g, '')
    const [nearest] = known
      .map((name) => ({ name, distance: editDistance(letters(given), letters(name)) }))
      .filter(({ name, distance }) => distance <= Math.max(2, name.length / 3))
      .toSorted((a, b) => a.distance - b.distance)
    return nearest === undefined ? null : `Did you mean ${nearest.name}?`
  }

  items(value: YamlValue, what: string, example: string): readonly YamlValue[] {
    if (value.kind === 'list') return value.items
    this.report(
      value.line,
      `${what} must be a list, with entries such as "- ${example}", but has ${KIND_NAMES[value.kind]}.`,
    )
    return []
  }

  text(value: YamlValue, what: string): Located<string> | null {
    if (value.kind === 'text') return { value: value.text, line: value.line }
    if (value.kind !== 'null')
      return this.report(value.line, `${what} must be one value, but has ${KIND_NAMES[value.kind]}.`)
    const asText = value.text === '' ? '' : ` For the text ${value.text}, write "${value.text}" in quotes.`
    return this.report(value.line, `${what} has no value. Give it one, or remove it.${asText}`)
  }

  /** Like `text`, but a whole number that Helm or Python wrote as 6.048e+08 or 604800000.0 is returned in plain digits. */
  numberText(value: YamlValue, what: string): Located<string> | null {
    const text = this.text(value, what)
    // 1.000 stays as it is, because it means one thousand in some locales.
    if (text === null || !/^-?\d+(\.00?|(\.\d+)?e[+-]?\d+)$/i.test(text.value)) return text
    const number = Number(text.value)
    return Number.isSafeInteger(number) ? { ...text, value: String(number) } : text
  }

  /** One value or a list of them; empty if the key is absent. */
  texts(value: YamlValue | undefined, what: string): readonly Located<string>[] {
    if (value === undefined) return []
    if (value.kind === 'list' && value.items.length === 0)
      this.report(value.line, `${what} is an empty list. Give it a value, or remove it.`)
    return (value.kind === 'list' ? value.items : [value]).flatMap((item) => this.text(item, what) ?? [])
  }
}

export function quote(text: string): string {
  return JSON.stringify(text.length > 60 ? `${text.slice(0, 60)}...` : text)
}

/** YAML or JSON as a tree of texts with line numbers. Scalars stay as they were written, so that 1.10, 007 and no are names. */
export type YamlValue = { readonly line: number } & (
  | { readonly kind: 'text'; readonly text: string }
  /** `text` is empty, `null` or `~`. */
  | { readonly kind: 'null'; readonly text: string }
  | { readonly kind: 'list'; readonly items: readonly YamlValue[] }
  | { readonly kind: 'map'; readonly entries: ReadonlyMap<string, YamlEntry> }
)

interface YamlEntry {
  /** The line of the key. */
  readonly line: number
  readonly value: YamlValue
}

const MERGE_KEY = '<<'
const TOO_MANY_VALUES = `more than ${formatCount(APPLY_FILE_VALUES_MAX)} keys and values`

/** Returns null if the problems make it pointless to read on. */
export function parseYamlTree(text: string, problems: Problem[]): YamlValue | null {
  // The parser needs hundreds of bytes for each value, so count them before it runs.
  if (countEntries(text) > APPLY_FILE_VALUES_MAX) {
    problems.push({
      line: null,
      message: `The file has ${TOO_MANY_VALUES}. Check that it is the right file, or split it.`,
    })
    return null
  }
  const lineCounter = new LineCounter()
  const document = parseBoundedDocument(text, lineCounter)
  if (typeof document === 'number') {
    problems.push({
      line: lineCounter.linePos(document).line,
      message: `Lists or maps are nested too deeply: the limit is ${APPLY_FILE_DEPTH_MAX} levels. Check that it is the right file.`,
    })
    return null
  }
  const error = firstSyntaxError({ text, document, lineCounter })
  if (error !== null) {
    problems.push({
      line: error.line,
      message: `This is not valid YAML at column ${error.col}: ${error.problem}.`,
    })
    return null
  }
  const builder = new TreeBuilder(lineCounter, problems)
  const root = builder.build(document.contents, 1)
  return builder.isBroken ? null : root
}

/**
 * Like the library's `parseDocument`, which would hold a kilobyte for each open level. Returns a position if the text is too deep there.
 */
function parseBoundedDocument(text: string, lineCounter: LineCounter): Document.Parsed | number {
  const parser = new Parser(lineCounter.addNewLine)
  const tokens: CST.Token[] = []
  lineCounter.addNewLine(0)
  for (const lexeme of new Lexer().lex(text)) {
    tokens.push(...parser.next(lexeme))
    // The stack also has the document and the current scalar.
    if (parser.stack.length > APPLY_FILE_DEPTH_MAX + 2) return parser.offset
  }
  const composer = new Composer({
    // The parser's own check for duplicate keys takes quadratic time.
    uniqueKeys: false,
    // Tags such as !!omap and !!binary become errors, even after %YAML 1.1.
    schema: 'core',
    resolveKnownTags: false,
  })
  const [document, second] = composer.compose([...tokens, ...parser.end()], true, text.length)
  if (second !== undefined)
    document!.errors.push(new YAMLParseError([second.range[0], second.range[1]], 'MULTIPLE_DOCS', ''))
  return document!
}

/** An alias shares the value of its anchor, so the tree stays small however large it would be when expanded. */
class TreeBuilder {
  readonly #lineCounter: LineCounter
  readonly #problems: Problem[]
  readonly #anchors = new Map<string, { readonly value: YamlValue; readonly valuesCount: number }>()
  #valuesCount = 0
  isBroken = false

  constructor(lineCounter: LineCounter, problems: Problem[]) {
    this.#lineCounter = lineCounter
    this.#problems = problems
  }

  build(node: ParsedNode | null, parentLine: number): YamlValue {
    if (node === null || this.#valuesCount > APPLY_FILE_VALUES_MAX)
      return { kind: 'null', text: '', line: parentLine }
    const { line } = this.#lineCounter.linePos(node.range[0])
    if (isAlias(node)) return this.#resolveAlias(node.source, line)
    const countBefore = this.#valuesCount
    this.#count(1, line)
    let value: YamlValue
    if (isScalar(node)) value = scalarValue(node, line)
    else if (isMap(node)) value = this.#buildMap(node, line)
    else value = { kind: 'list', line, items: node.items.map((item) => this.build(item, line)) }
    // An anchor is known only after its value, so an alias cannot form a cycle.
    if (node.anchor !== undefined)
      this.#anchors.set(node.anchor, { value, valuesCount: this.#valuesCount - countBefore })
    return value
  }

  #resolveAlias(name: string, line: number): YamlValue {
    const anchor = this.#anchors.get(name)
    if (anchor === undefined) {
      this.#fail(
        line,
        `No anchor &${name} ends before the alias *${name}. If this is text, put it in quotes.`,
      )
      return { kind: 'null', text: '', line }
    }
    this.#count(anchor.valuesCount, line)
    return { ...anchor.value, line }
  }

  #buildMap(node: YAMLMap.Parsed, line: number): YamlValue {
    const entries = new Map<string, YamlEntry>()
    const merged: YamlValue[] = []
    for (const pair of node.items) {
      const key = this.build(pair.key, line)
      const value = this.build(pair.value, key.line)
      if (this.isBroken) break
      if (key.kind === 'list' || key.kind === 'map')
        this.#fail(key.line, 'A key must be text. If this is a template, fill in its placeholders first.')
      else if (key.text === MERGE_KEY)
        for (const one of value.kind === 'list' ? value.items : [value]) merged.push(one)
      else if (entries.has(key.text)) {
        const message = `${key.text} is set in line ${entries.get(key.text)!.line} already. Set it once.`
        this.#problems.push({ line: key.line, message })
      } else entries.set(key.text, { line: key.line, value })
    }
    for (const source of merged) {
      if (source.kind !== 'map')
        this.#fail(source.line, '<< needs the alias of a map, as in "<<: *defaults".')
      else for (const [name, entry] of source.entries) if (!entries.has(name)) entries.set(name, entry)
    }
    return { kind: 'map', line, entries }
  }

  #count(valuesCount: number, line: number): void {
    this.#valuesCount += valuesCount
    if (this.#valuesCount > APPLY_FILE_VALUES_MAX)
      this.#fail(
        line,
        `With its aliases expanded, the file has ${TOO_MANY_VALUES}. Nest fewer aliases, or split the file.`,
      )
  }

  #fail(line: number, message: string): void {
    if (!this.isBroken) this.#problems.push({ line, message })
    this.isBroken = true
  }
}

function scalarValue({ value, source }: Scalar.Parsed, line: number): YamlValue {
  return { kind: value === null ? 'null' : 'text', text: source, line }
}
