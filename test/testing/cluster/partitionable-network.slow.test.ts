import { MemoryNetwork } from '../../../src/io/net/memory-transport.ts'
import { createNodeClock } from '../../../src/io/platform/node/node-clock.ts'
import { PartitionableNetwork } from '../../../src/testing/cluster/partitionable-network.ts'
import { describeTransportContract } from '../../contracts/transport-contract.ts'

describeTransportContract({
  name: 'controlled',
  create: () => {
    const clock = createNodeClock()
    const memory = new MemoryNetwork(clock)
    const network = new PartitionableNetwork(clock, (party) => memory.endpoint(party))
    return { transport: network.endpoint('dialer'), listeners: network.endpoint('listener') }
  },
  abortCode: 1006,
})
