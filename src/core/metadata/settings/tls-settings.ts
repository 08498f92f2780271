// TLS settings; part of the table in node-settings.ts. PEM files use librdkafka's names, since Kafka brokers only have key stores. In a
// row, `fallback` is the default, `form` selects how the text is normalized, and `synonyms` are other spellings of a value. `clusterWide`
// says whether all nodes must have the same value.

const filePathSetting = (doc: string) => ({ type: 'text', fallback: null, doc, clusterWide: false }) as const

export const TLS_SETTINGS = {
  'ssl.certificate.location': filePathSetting(
    "A PEM file with the certificate of this node and its intermediates (Kafka's ssl.keystore.location with ssl.keystore.type=PEM). It turns on TLS for all listeners, unless listener.security.protocol.map says otherwise. The certificate, key and CA files are reloaded when they change, without a restart.",
  ),
  'ssl.key.location': filePathSetting(
    'A PEM file with the private key, without a passphrase. It may be the file of the certificate.',
  ),
  'ssl.ca.location': filePathSetting(
    "A PEM file with the root or intermediate CAs that sign the certificates of other nodes and clients (Kafka's ssl.truststore.location). Without it, nodes trust the CAs of Node.js. The identity provider's certificate may come from either set.",
  ),
  'ssl.client.auth': {
    type: 'text',
    fallback: 'none',
    form: 'name',
    pattern: { regex: /^(none|requested|required)$/, meaning: 'none, requested or required' },
    doc: 'Whether TLS clients must present a certificate signed by a CA in ssl.ca.location. Nodes present their own certificate.',
    clusterWide: false,
  },
  'security.inter.broker.protocol': {
    type: 'text',
    fallback: null,
    form: 'name',
    // Nodes always authenticate each other with the cluster secret instead of SASL.
    synonyms: { sasl_ssl: 'ssl', sasl_plaintext: 'plaintext' },
    pattern: { regex: /^(ssl|plaintext)$/, meaning: 'SSL or PLAINTEXT' },
    doc: 'How this node connects to other nodes. SSL is the default if it has a certificate. Use PLAINTEXT while some nodes have none.',
    clusterWide: false,
  },
  'allow.plaintext.listeners': {
    type: 'text',
    fallback: null,
    form: 'name',
    synonyms: { on: 'true', off: 'false' },
    pattern: { regex: /^(true|false)$/, meaning: 'true or false' },
    doc: 'With true, the ports also accept connections without TLS. With false, a node with a certificate serves them only /healthz and /readyz, and a node without one starts only on loopback. The default is false if there is a certificate, authentication, users or ACLs.',
    clusterWide: false,
  },
} as const
