// Authentication settings; part of the table in node-settings.ts. In a row, `fallback` is the default, `form` selects how the text is
// normalized, and `synonyms` are other spellings of a value. `clusterWide` says whether all nodes must have the same value.

const TEXT_SETTING_BASE = { type: 'text', fallback: null, clusterWide: false } as const

export const LOGIN_SETTINGS = {
  login: {
    ...TEXT_SETTING_BASE,
    fallback: 'off',
    form: 'name',
    // YAML tools such as Helm turn `off` into `false`.
    synonyms: { false: 'off' },
    pattern: { regex: /^(off|optional|required)$/, meaning: 'off, optional or required' },
    doc: 'Whether native and Kafka clients must authenticate. With optional, unauthenticated clients are User:ANONYMOUS. A verified client certificate always counts as authentication.',
  },
  'bootstrap.admin.password.file': {
    ...TEXT_SETTING_BASE,
    doc: 'A file with the password of the first user, whom the broker creates at startup if the cluster has no users. An existing password is never changed.',
  },
  'bootstrap.admin.user': {
    ...TEXT_SETTING_BASE,
    fallback: 'admin',
    doc: 'The name of the user that bootstrap.admin.password.file creates. With the authorizer on, super.users must list it.',
  },
  'sasl.enabled.mechanisms': {
    ...TEXT_SETTING_BASE,
    fallback: 'SCRAM-SHA-256,SCRAM-SHA-512,PLAIN,OAUTHBEARER',
    form: 'mechanisms',
    isList: true,
    pattern: {
      regex: /^((SCRAM-SHA-256|SCRAM-SHA-512|PLAIN|OAUTHBEARER)(,|$))+$/,
      meaning: 'some of SCRAM-SHA-256, SCRAM-SHA-512, PLAIN and OAUTHBEARER, with commas',
    },
    doc: 'The SASL mechanisms that clients can use. By default, PLAIN is offered only over TLS. If you list it yourself, Kafka listeners with SASL_PLAINTEXT offer it too. Tokens need OAUTHBEARER.',
  },
  'sasl.oauthbearer.jwks.endpoint.url': {
    ...TEXT_SETTING_BASE,
    pattern: {
      regex: /^(https:\/\/[^\s/@]+(\/\S*)?|file:\/.+|http:\/\/(localhost|127\.0\.0\.1|\[::1\])(:\d+)?\/\S*)$/,
      meaning: 'an https:// or file:// URL, or http:// on loopback',
    },
    doc: 'The public keys (JWKS) of an identity provider whose JWTs are accepted. Also set the expected issuer and audience.',
  },
  'sasl.oauthbearer.expected.issuer': {
    ...TEXT_SETTING_BASE,
    doc: 'The value that the iss claim of a JWT must have.',
  },
  'sasl.oauthbearer.expected.audience': {
    ...TEXT_SETTING_BASE,
    form: 'claims',
    isList: true,
    doc: 'Comma-separated audiences. The aud claim of a JWT must contain one of them.',
  },
  'sasl.oauthbearer.sub.claim.name': {
    ...TEXT_SETTING_BASE,
    fallback: 'sub',
    doc: 'The claim of a JWT that names the user.',
  },
  'metrics.access': {
    ...TEXT_SETTING_BASE,
    form: 'name',
    pattern: { regex: /^(anyone|login)$/, meaning: 'anyone or login' },
    doc: 'Who can read /metrics. With login, a reader needs a password (HTTP Basic, over TLS), a JWT or a certificate, and permission to describe the cluster. The default is login if authentication is required or the authorizer is on.',
  },
} as const
