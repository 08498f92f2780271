import { describe, expect, it } from 'vitest'
import { NODE_SETTINGS } from '../../src/core/metadata/settings/node-settings.ts'
import { nearestSetting, unknownEnvVariables } from '../../src/server/setting-names.ts'

describe('a name that is no setting', () => {
  it.each([
    ['PEERS', 'controller.quorum.voters'],
    ['DATA_DIR', 'log.dir'],
    ['HOST', 'listener.host'],
    ['PORT', 'listener.port'],
    ['RACK', 'broker.rack'],
    ['RACKS', 'broker.rack'],
    ['ROLES', 'process.roles'],
    ['BROKER_ID', 'node.id'],
    ['LOG_DIRS', 'log.dir'],
    ['listener.prot', 'listener.port'],
    ['log_levle', 'log.level'],
    ['zookeeper.connect', null],
    ['AUTHORIZER_CLASS_NAME', 'authorizer'],
    ['ssl.keystore.key', 'ssl.key.location'],
    ['x', null],
  ])('%s -> %s', (name, setting) => {
    expect(nearestSetting(name)).toBe(setting)
  })

  it.each(Object.keys(NODE_SETTINGS))('%s: itself', (name) => {
    expect(nearestSetting(name)).toBe(name)
  })
})

describe('variables of the environment', () => {
  it('settings, those of clients and those of Kubernetes -> known', () => {
    const environment = {
      HOME: '/',
      VLTAVA_NODE_ID: '1',
      VLTAVA_BOOTSTRAP: 'a:1',
      VLTAVA_PORT: 'tcp://10.0.0.1:7101',
      VLTAVA_PORT_7101_TCP: 'tcp://10.0.0.1:7101',
      VLTAVA_PORT_7101_TCP_ADDR: '10.0.0.1',
      VLTAVA_SERVICE_HOST: '10.0.0.1',
      VLTAVA_SERVICE_PORT: '7101',
      VLTAVA_SERVICE_PORT_CLIENTS: '7101',
      VLTAVA_HEADLESS_SERVICE_HOST: '10.0.0.1',
    }
    expect(unknownEnvVariables(environment)).toEqual([])
  })

  it('others -> each with the variable that was meant', () => {
    const environment = {
      VLTAVA_PEERS: '1@a:1',
      VLTAVA_PORT: '7102',
      vltava_node_id: '2',
      VLTAVA_COLOUR: 'red',
    }
    expect(unknownEnvVariables(environment)).toEqual([
      { name: 'VLTAVA_PEERS', meant: 'VLTAVA_CONTROLLER_QUORUM_VOTERS' },
      { name: 'VLTAVA_PORT', meant: 'VLTAVA_LISTENER_PORT' },
      { name: 'vltava_node_id', meant: 'VLTAVA_NODE_ID' },
      { name: 'VLTAVA_COLOUR', meant: null },
    ])
  })
})
