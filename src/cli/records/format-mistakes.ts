// Checks that `vltava consume --format` prints something of each record. With --group or --queue, the records would otherwise be
// consumed without ever being printed.
import { UsageError } from '../terminal/terminal.ts'
import { literalModifierOf } from './record-format.ts'

const withoutLineEnd = (format: string): string => format.replace(/(?:\\[nr]|\s)+$/, '')

export function isJsonFormat(format: string): boolean {
  return /^(?:json|jsonl|ndjson|json-?lines)$/i.test(withoutLineEnd(format))
}

/**
 * Returns a warning about the format, or null. A plain read may use a format such as `x\n` to count records, because they stay readable.
 * @throws UsageError if a group or a queue would consume records that are not printed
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
  if (format.replace(/%[%{}]/g, '').includes('%')) {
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
  throw new UsageError(`${problem}, so the records would be ${effect} without being printed; ${remedy}`)
}
