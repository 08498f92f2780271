// Authorizer settings; part of the table in node-settings.ts.

export const AUTHORIZER_SETTINGS = {
  authorizer: {
    type: 'text',
    fallback: 'off',
    form: 'name',
    synonyms: { true: 'on', false: 'off' },
    pattern: { regex: /^(on|off)$/, meaning: 'on or off' },
    doc: 'Whether this node enforces ACLs, so that a client may do only what an ACL allows. Set it on controllers too.',
    clusterWide: false,
  },
  'super.users': {
    type: 'text',
    fallback: '',
    form: 'principals',
    isList: true,
    pattern: {
      // Reject a comma or space before "User:", which would silently merge two principals into one name.
      regex: /^(?!.*[,\s]User:)(User:[^;*\s][^;]*(;|$))*$/,
      meaning: 'principals with semicolons between them, such as User:admin;User:CN=ops,O=Shop',
    },
    doc: 'Principals that are exempt from ACLs.',
    clusterWide: false,
  },
  'allow.everyone.if.no.acl.found': {
    type: 'text',
    fallback: 'false',
    form: 'name',
    synonyms: { on: 'true', off: 'false' },
    pattern: { regex: /^(true|false)$/, meaning: 'true or false' },
    doc: 'With true, every client may do everything with a topic, a group or the cluster that no ACL applies to. Until the cluster has an ACL, that includes changing ACLs and passwords. Give all nodes the same value.',
    clusterWide: false,
  },
} as const

export interface AuthorizerSettings {
  readonly isOn: boolean
  readonly superUsers: ReadonlySet<string>
  readonly allowsEveryoneIfNoAcl: boolean
}

export function parseAuthorizerSettings(
  texts: Readonly<Record<keyof typeof AUTHORIZER_SETTINGS, string | null>>,
): AuthorizerSettings {
  const named = (texts['super.users'] ?? '').split(';').map((principal) => principal.trim())
  return {
    isOn: texts.authorizer === 'on',
    superUsers: new Set(named.filter((principal) => principal !== '')),
    allowsEveryoneIfNoAcl: texts['allow.everyone.if.no.acl.found'] === 'true',
  }
}
