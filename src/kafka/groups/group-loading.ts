import type { BrokerNode } from '../../broker/broker-node.ts'
import type { KafkaApi } from '../../formats/kafka-wire/codec/api.ts'
import type { KafkaCall, KafkaHandler, KafkaRouter } from '../serving/call.ts'

/** How long a request waits for its groups to load. That takes milliseconds, but librdkafka backs off up to 2 s on an error. */
const GROUP_LOAD_WAIT_MS = 1_000

type AddHandler = <A extends KafkaApi>(
  api: A,
  groupIdsOf: (call: KafkaCall<A>) => readonly string[],
  handler: KafkaHandler<A>,
) => void

/** Returns a function that adds a handler which first waits while the coordinator loads the request's groups. */
export function whenGroupsLoaded(router: KafkaRouter, broker: BrokerNode): AddHandler {
  const { clock } = broker.environment
  return (api, groupIdsOf, handler) =>
    router.handle(api, async (call) => {
      const deadlineMs = clock.monotonicMs() + GROUP_LOAD_WAIT_MS
      for (const groupId of groupIdsOf(call))
        if (broker.groups.isLoading(groupId))
          await broker.groups.waitWhileLoading(groupId, deadlineMs - clock.monotonicMs())
      return handler(call)
    })
}

export function singleGroupId({
  request,
}: {
  readonly request: { readonly groupId: string }
}): readonly string[] {
  return [request.groupId]
}
