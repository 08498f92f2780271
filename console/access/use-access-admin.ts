import { useMemo } from 'preact/hooks'
import { AclAdmin } from '../../src/client/admin/acl-admin.ts'
import { QuotaAdmin } from '../../src/client/admin/quota-admin.ts'
import { UserAdmin } from '../../src/client/admin/user-admin.ts'
import type { Admin } from '../../src/client/browser.ts'
import { useClient } from '../app/client.ts'
import type { UserAdmin as LeftOutAdmin } from '../app/left-out.ts'

/** Stands in for the parts of `client.admin` that the page's client is built without. */
export function useAccessAdmin(): Pick<Admin, 'users' | 'acls' | 'quotas'> {
  const { admin } = useClient()
  return useMemo(() => {
    const { context } = admin.users as unknown as LeftOutAdmin
    return { users: new UserAdmin(context), acls: new AclAdmin(context), quotas: new QuotaAdmin(context) }
  }, [admin])
}
