import { operand, shellQuote, withOptions } from '../base/printable.ts'
import type { Offset, PartitionIndex } from './ids.ts'

/** The arguments of the `vltava` command that deletes the records before an offset, for messages that suggest it as a remedy. */
export function deleteRecordsCommand(topic: string, partition: PartitionIndex, before: Offset): string {
  const options = ` --partition ${partition} --before ${before}`
  return withOptions(`topic delete-records ${operand(shellQuote(topic))}`, options)
}
