// Authentication, authorization, quotas and audit, for native and Kafka clients on brokers and controllers.

import type { Authorizer } from './acl/authorizer.ts'
import type { Authenticator } from './authentication/authenticator.ts'
import type { AuditLog } from './common/audit-log.ts'
import type { MetadataCache } from './common/metadata-cache.ts'
import type { QuotaManager } from './quotas/quota-manager.ts'

/** Other nodes, which authenticate with the cluster secret, bypass these services. */
export interface SecurityServices {
  readonly metadata: MetadataCache
  readonly quotas: QuotaManager
  readonly audit: AuditLog
  readonly authenticator: Authenticator
  readonly authorizer: Authorizer
}
