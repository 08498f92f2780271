// The warnings of `topic.update()`. An update merges its function's result with the stored data that the function did not touch. A "doubt"
// is one way in which the merged value may differ from what the function meant.
import type { ClientContext } from '../../cluster/client-context.ts'
import { describeIssue } from '../codecs/standard-schema.ts'
import type { Path } from '../codecs/value-paths.ts'

const WARNING = 'update-may-change-fields'
const CHOOSE =
  'Pass replace: true to store exactly what the function returns, or replace: false if this is intended'

/** The message of each doubt. Each is logged once for a topic, separately, so that a harmless doubt does not hide another. */
export const DOUBTS = {
  kept: `the schema does not know this stored field, so it stays although the function returned a new object. ${CHOOSE}`,
  supplied: `the function returned the value that the schema supplies, so it is not stored, and another schema may read another value. ${CHOOSE}`,
  guessed: `this looks like the schema's output for a removed item, so that item's input is stored. ${CHOOSE}`,
  lost: 'stored fields that the schema does not know may be lost here. To keep them, modify items of arrays in place, give each an "id", or let the schema keep unknown fields. Pass replace: true if they may go',
  dropped:
    'the schema does not know this stored field, and would misread the value beside it, so it is lost. To keep it, let the schema keep unknown fields. Pass replace: true if it may go',
  transformed: "the schema transforms or reshapes this, and the function's result is stored as its input",
  unstable:
    'the schema gives another value for each read, or a time that it may take from the clock, and update finds no input that stores it. If it is a default, return its input from the function',
  msgpack:
    'the stored MessagePack is written anew in another form, also where the function did not change it. An integer key becomes text, a whole float becomes an integer, and a timestamp keeps only milliseconds. Use a codec that keeps these, or pass replace: true if they may change',
  codec:
    'the codec does not encode the value to the bytes that it was decoded from, so what it leaves out is lost. Pass replace: true if that is intended',
} as const

export type Doubt = keyof typeof DOUBTS

/** For each doubt, a place to which it applies. */
export type Doubts = { readonly [Name in Doubt]?: Path | undefined }

export function isWarningDue({ warnings }: ClientContext, topic: string, doubt: Doubt): boolean {
  return warnings.isDue(`${WARNING}/${doubt}`, topic)
}

export function warnOfDoubts(context: ClientContext, topic: string, doubts: Doubts): void {
  const issues: string[] = []
  for (const [doubt, path] of Object.entries(doubts) as [Doubt, Path | undefined][]) {
    if (path === undefined || !isWarningDue(context, topic, doubt)) continue
    context.warnings.suppress(`${WARNING}/${doubt}`, topic)
    issues.push(`${describeIssue({ path, message: DOUBTS[doubt] })}.`)
  }
  if (issues.length > 0)
    context.environment.log.warn(WARNING, { topic, detail: `update: ${issues.join(' ')}` })
}
