# /etc/vltava/node.yaml: one node of a secured cluster of three. docs/reference/configuration.md lists all settings.

# The only line that differs between the machines.
node.id: 1

# Replace the names with those of your machines. Clients and other nodes reach a node at its entry in this list.
controller.quorum.voters:
  - 1@vltava-1.example.com:7101
  - 2@vltava-2.example.com:7101
  - 3@vltava-3.example.com:7101
listener.host: 0.0.0.0
listener.port: 7101
kafka.listener.port: 9092
log.dir: /var/lib/vltava

cluster.secret.file: /etc/vltava/cluster.secret
ssl.certificate.location: /etc/vltava/node.pem
ssl.key.location: /etc/vltava/node.key
ssl.ca.location: /etc/vltava/ca.pem

login: required
authorizer: on
super.users: User:admin
# Creates the user admin if the cluster has no users yet.
bootstrap.admin.password.file: /etc/vltava/admin.password
