# Adds TLS, authentication and ACLs to compose.yaml. docs/operations/deployment.md shows how to create the files in secrets/.
#
# Compose mounts each file with the owner and mode that it has on this machine, and the containers do not run as root.
# So the files are readable by all, and the mode 0700 of their directory keeps other users of this machine out.

x-broker: &broker
  environment:
    VLTAVA_SSL_CERTIFICATE_LOCATION: /run/secrets/node.pem
    VLTAVA_SSL_KEY_LOCATION: /run/secrets/node.key
    VLTAVA_SSL_CA_LOCATION: /run/secrets/ca.pem
    VLTAVA_LOGIN: required
    VLTAVA_AUTHORIZER: "on"
    VLTAVA_SUPER_USERS: User:admin
    VLTAVA_BOOTSTRAP_ADMIN_PASSWORD_FILE: /run/secrets/admin.password
  secrets: [ca.pem, node.pem, node.key, admin.password]

services:
  vltava-1: *broker
  vltava-2: *broker
  vltava-3: *broker

  cli:
    environment:
      VLTAVA_BOOTSTRAP: wss://vltava-1:7101,wss://vltava-2:7101,wss://vltava-3:7101
      VLTAVA_CA: /run/secrets/ca.pem
      VLTAVA_USER: admin
      VLTAVA_PASSWORD_FILE: /run/secrets/admin.password
    secrets: [ca.pem, admin.password, prometheus.password]

  prometheus:
    volumes:
      - ./monitoring/prometheus.secure.yml:/etc/prometheus/prometheus.yml:ro
    secrets: [ca.pem, prometheus.password]

secrets:
  ca.pem:
    file: secrets/ca.pem
  node.pem:
    file: secrets/node.pem
  node.key:
    file: secrets/node.key
  admin.password:
    file: secrets/admin.password
  prometheus.password:
    file: secrets/prometheus.password
