import { editDistance } from '../../base/edit-distance.ts'
import { VltavaError } from '../../model/errors.ts'
import { UsageError } from '../terminal/terminal.ts'
import type { Located, Problem } from './desired-state.ts'
import type { YamlEntry, YamlValue } from './yaml-tree.ts'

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
