// Authentication settings; part of the table in node-settings.ts.

const TEXT_SETTING_BASE = { type: 'text', fallback: null, clusterWide: false } as const

export const LOGIN_SETTINGS = {
  login: {
    ...TEXT_SETTING_BASE,
    fallback: 'off',
    form: 'name',
    synonyms: { false: 'off' },
    pattern: { regex: /^(off|optional|required)$/, meaning: 'off, optional or required' },
    doc: 'Whether clients of both protocols log in. optional serves the others as User:ANONYMOUS. A verified certificate always counts as a login.',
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
    doc: 'The ways to log in. PLAIN is offered only over TLS. Tokens need OAUTHBEARER.',
  },
  'sasl.oauthbearer.jwks.endpoint.url': {
    ...TEXT_SETTING_BASE,
    pattern: {
      regex: /^(https:\/\/[^\s/@]+(\/\S*)?|file:\/.+|http:\/\/(localhost|127\.0\.0\.1|\[::1\])(:\d+)?\/\S*)$/,
      meaning: 'an https:// or file:// URL, or http:// on loopback',
    },
    doc: 'The public keys (JWKS) of an identity provider whose JWTs log in. It needs the issuer and the audience.',
  },
  'sasl.oauthbearer.expected.issuer': { ...TEXT_SETTING_BASE, doc: 'The claim iss that a JWT must have.' },
  'sasl.oauthbearer.expected.audience': {
    ...TEXT_SETTING_BASE,
    form: 'claims',
    isList: true,
    doc: 'A JWT must have one of these in its claim aud; with commas.',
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
    doc: 'The readers of /metrics. login needs a password (Basic, over TLS), a JWT or a certificate, and the right to describe the cluster. Default: login if logins are required or the authorizer is on.',
  },
} as const
