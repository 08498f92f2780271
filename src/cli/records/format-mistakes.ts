// Recognizes values of `vltava consume --format` that do not print what their author expects, such as `yaml` or `{{.value}}`. With --group
// or --queue this matters most, because the records would be consumed without ever being printed.
import { UsageError } from '../terminal/terminal.ts'
import { literalModifierOf } from './record-format.ts'

/** A bare word: the name of a format, or the file or option after a `-f` that was meant as "file" or "follow". */
const BARE_WORD = /^(?=.*[a-z])[\w./,=~-]{2,}$/i

/** The names of formats, and the templates of other tools. Unlike a bare word, these count as mistakes even if a line end follows them. */
const FOREIGN_FORMATS: readonly RegExp[] = [
  /^(?:ya?ml|text|plain|raw|csv|tsv|table|wide|pretty|avro|proto(?:buf)?|hex|base64|xml|value)$/i,
  /\{\{.*\}\}|\{[\w.]+\}|\$[{a-z]/is,
]

const withoutLineEnd = (format: string): string => format.replace(/(?:\\[nr]|\s)+$/, '')

export function isJsonFormat(format: string): boolean {
  return /^(?:json|jsonl|ndjson|json-?lines)$/i.test(withoutLineEnd(format))
}

/**
 * Returns a warning about the format, or null. Scripts count records with a format such as `x\n`, so a format without a placeholder is
 * refused only if it is evidently a mistake and the records would be gone afterwards.
 */
export function checkFormat({
  format,
  group,
  queue,
}: {
  readonly format?: string
  readonly group?: string
  readonly queue?: string
}): string | null {
  if (format === undefined || isJsonFormat(format)) return null
  if (format.replaceAll('%%', '').includes('%')) {
    const modifier = literalModifierOf(format)
    return modifier === null
      ? null
      : `Warning: --format prints ${modifier} as plain text. It applies rpk's {hex} and {base64} only in a format that has %v.`
  }
  const problem = `--format ${JSON.stringify(format)} has no placeholder`
  const remedy = `use --json, or a format such as '%k %s\\n'`
  if (group === undefined && queue === undefined)
    return `Warning: ${problem}, so each record prints only this text. To see the records, ${remedy}.`
  const effect = group === undefined ? 'accepted' : 'committed'
  if (BARE_WORD.test(format) || FOREIGN_FORMATS.some((pattern) => pattern.test(withoutLineEnd(format))))
    throw new UsageError(`${problem}, so the records would be ${effect} without being printed; ${remedy}`)
  return `Warning: ${problem}, so the records are ${effect} without being printed. To see them, ${remedy}.`
}
