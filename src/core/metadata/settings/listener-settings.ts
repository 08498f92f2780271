// Named listeners; part of the table in node-settings.ts. src/server/listeners/ parses and checks the values.
//
// In a row, `fallback` is the default, and `form` selects how the value is normalized. With `isList`, a configuration file may give a list
// instead of a string. `clusterWide` would require the same value on all nodes.

const LIST_SETTING_BASE = { type: 'text', fallback: null, isList: true, clusterWide: false } as const

export const LISTENER_SETTINGS = {
  listeners: {
    ...LIST_SETTING_BASE,
    form: 'listeners',
    doc: 'Named listeners for WebSocket and HTTP, such as INTERNAL://:7101,EXTERNAL://:17101. An empty host means listener.host. It replaces listener.port. A client is given the addresses of the listener that it used.',
  },
  'advertised.listeners': {
    ...LIST_SETTING_BASE,
    form: 'advertised-urls',
    doc: 'Where the clients of each of the listeners reach this node, as NAME://host:port, or as NAME=wss://example.com/broker-1 behind a proxy. The default is the address that the listener is bound to.',
  },
  'kafka.listeners': {
    ...LIST_SETTING_BASE,
    form: 'listeners',
    doc: 'Named listeners for Kafka clients, such as INTERNAL://:9092,EXTERNAL://:19092. An empty host means listener.host. It replaces kafka.listener.port.',
  },
  'kafka.advertised.listeners': {
    ...LIST_SETTING_BASE,
    form: 'advertised-hosts',
    doc: 'Where the clients of each of the kafka.listeners reach this broker, as NAME://host:port. It replaces kafka.advertised.host and kafka.advertised.port.',
  },
  'listener.security.protocol.map': {
    ...LIST_SETTING_BASE,
    form: 'security-protocols',
    doc: 'Whether the listeners of a name use TLS, such as INTERNAL:PLAINTEXT,EXTERNAL:SSL. SASL_PLAINTEXT and SASL_SSL mean the same, and need login=required. A listener that is not listed uses TLS if the node has a certificate, and accepts plaintext too with allow.plaintext.listeners=true.',
  },
  'inter.broker.listener.name': {
    type: 'text',
    fallback: null,
    form: 'listener-name',
    doc: 'Which of the listeners other nodes connect to; by default the first. advertised.url and controller.quorum.voters give the address of this listener.',
    clusterWide: false,
  },
} as const
