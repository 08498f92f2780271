import { operand, shellQuote, withOptions } from '../base/printable.ts'
import type { Offset, PartitionIndex } from './ids.ts'

/** The command that a remedy names to give up the records before an offset. */
export function deleteRecordsCommand(topic: string, partition: PartitionIndex, before: Offset): string {
  const options = ` --partition ${partition} --before ${before}`
  return withOptions(`topic delete-records ${operand(shellQuote(topic))}`, options)
}
