// TLS settings; part of the table in node-settings.ts. PEM files use librdkafka's names, since Kafka brokers only have key
// stores.

const filePathSetting = (doc: string) => ({ type: 'text', fallback: null, doc, clusterWide: false }) as const

export const TLS_SETTINGS = {
  'ssl.certificate.location': filePathSetting(
    "A PEM file with the certificate of this node and its intermediates (Kafka's ssl.keystore.location with ssl.keystore.type=PEM). It turns TLS on for both ports. A change of the three files needs no restart.",
  ),
  'ssl.key.location': filePathSetting(
    'A PEM file with the private key, without a passphrase. It may be the file of the certificate.',
  ),
  'ssl.ca.location': filePathSetting(
    "A PEM file with the root or intermediate CAs that sign other nodes and clients (Kafka's ssl.truststore.location). Without it, nodes trust the CAs of Node. The identity provider may have a certificate of either.",
  ),
  'ssl.client.auth': {
    type: 'text',
    fallback: 'none',
    form: 'name',
    pattern: { regex: /^(none|requested|required)$/, meaning: 'none, requested or required' },
    doc: 'Whether callers with TLS show a certificate of ssl.ca.location: none, requested or required. Nodes show their own.',
    clusterWide: false,
  },
  'security.inter.broker.protocol': {
    type: 'text',
    fallback: null,
    form: 'name',
    // Nodes always authenticate each other with the cluster secret instead of SASL.
    synonyms: { sasl_ssl: 'ssl', sasl_plaintext: 'plaintext' },
    pattern: { regex: /^(ssl|plaintext)$/, meaning: 'SSL or PLAINTEXT' },
    doc: 'How this node dials others: SSL, the default with a certificate, or PLAINTEXT while some of them have none.',
    clusterWide: false,
  },
  'allow.plaintext.listeners': {
    type: 'text',
    fallback: null,
    form: 'name',
    synonyms: { on: 'true', off: 'false' },
    pattern: { regex: /^(true|false)$/, meaning: 'true or false' },
    doc: 'true: the ports also serve callers without TLS. false: a node with a certificate gives them only /healthz and /readyz, and a node without one starts only on loopback. The default is false with a certificate, logins, users or rules.',
    clusterWide: false,
  },
} as const
