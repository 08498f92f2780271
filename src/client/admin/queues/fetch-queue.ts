import { describeQueue } from '../../../formats/protocol/queues/queue-admin.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Call } from '../../cluster/call.ts'
import { Coordinator } from '../../cluster/coordinator.ts'
import type { DescribeQueueResponse } from './queue-description.ts'

export async function fetchQueue(
  call: Call,
  groupId: string,
): Promise<{ readonly response: DescribeQueueResponse; readonly coordinator: NodeId }> {
  const coordinator = new Coordinator(call.context, groupId, { create: false })
  try {
    const response = await call.send(describeQueue, { groupId }, coordinator)
    return { response, coordinator: coordinator.brokerId! }
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    if (cause.code !== 'GROUP_ID_NOT_FOUND') throw cause
    const detail = `There is no queue "${groupId}". Its first worker creates it; "vltava queue list" shows those that exist.`
    throw new VltavaError(cause.code, detail, { cause })
  }
}
