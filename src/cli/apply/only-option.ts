import { splitCommas } from '../security/acl-options.ts'
import { collectRepeatedOption } from '../terminal/repeated-options.ts'
import { parseChoice } from '../terminal/text-options.ts'
import { SECTIONS, type Section } from './desired-state.ts'

export const ONLY_OPTION = [
  '--only <sections>',
  `limit the command to these sections, comma-separated: ${SECTIONS.join(', ')}`,
  collectRepeatedOption,
] as const

export function parseOnly(lists: readonly string[] | undefined): readonly Section[] {
  return lists === undefined
    ? SECTIONS
    : splitCommas(lists).map((name) => parseChoice(name, SECTIONS, '--only'))
}
