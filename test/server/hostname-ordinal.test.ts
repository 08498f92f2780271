import { hostname } from 'node:os'
import { describe, expect, it } from 'vitest'
import { nodeIdFromHostname, readConfig } from '../../src/server/config.ts'

const sources = { flags: {}, environment: { VLTAVA_NODE_ID_FROM_HOSTNAME: 'true' }, file: null }

describe('node.id.from.hostname', () => {
  it.each([
    ['vltava-0', 0],
    ['shop-2-vltava-12', 12],
    ['broker-03', 3],
    ['vltava-1.vltava-headless.team-7.svc.cluster.local', 1],
    ['vltava-2147483647', 2 ** 31 - 1],
  ])('%s -> node %i', (name, id) => {
    expect(nodeIdFromHostname(name, sources)).toBe(id)
  })

  it.each(['vltava', '3fa4b1c29d12', 'vltava.zone-1', 'vltava-1a', 'vltava-', 'vltava-2147483648'])(
    '%s -> refused with the source and the fix',
    (name) => {
      expect(() => nodeIdFromHostname(name, sources)).toThrow(
        `environment VLTAVA_NODE_ID_FROM_HOSTNAME: the host name "${name}" does not end in a hyphen and a node id`,
      )
    },
  )

  it('node.id is set too -> refused with its line', () => {
    const file = { path: 'node.yaml', values: { 'node.id': 1 }, lines: { 'node.id': 4 } }
    expect(() => readConfig({ ...sources, file })).toThrow(
      'conflicts with node.yaml, line 4, node.id; remove one',
    )
  })

  it('readConfig -> uses the host name of the machine', () => {
    const outcome = (read: () => number): number | string => {
      try {
        return read()
      } catch (error) {
        return (error as Error).message
      }
    }
    expect(outcome(() => readConfig(sources).integers['node.id'])).toBe(
      outcome(() => nodeIdFromHostname(hostname(), sources)),
    )
  })
})

describe('process.roles=auto', () => {
  it.each([
    [0, '0@a:7101,1@b:7101,2@c:7101', true],
    [3, '0@a:7101,1@b:7101,2@c:7101', false],
    [3, null, true],
  ])('node %i with the voters %s -> a broker; a controller: %s', (id, voters, controller) => {
    const flags = { 'node.id': id, 'process.roles': 'auto', 'controller.quorum.voters': voters }
    expect(readConfig({ flags, environment: {}, file: null }).roles).toEqual({ broker: true, controller })
  })
})
