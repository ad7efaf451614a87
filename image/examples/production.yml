#cloud-config
#
# User-data for one of three machines in a network that others share: docs/production.md. Fill in the hostname and the
# address for each machine, in the double braces. It holds no secret: the certificates are copied by SSH afterwards.

hostname: "{{hostname}}"
ssh_authorized_keys:
  - "{{ssh_key}}"

coreos:
  # Both ports speak TLS only, and demand a certificate of your authority.
  etcd2:
    name: "{{hostname}}"
    initial-cluster: core-01=https://10.0.0.101:2380,core-02=https://10.0.0.102:2380,core-03=https://10.0.0.103:2380
    initial-advertise-peer-urls: https://{{address}}:2380
    listen-peer-urls: https://{{address}}:2380
    advertise-client-urls: https://{{address}}:2379
    listen-client-urls: https://{{address}}:2379
    trusted-ca-file: /etc/ssl/etcd/ca.pem
    cert-file: /etc/ssl/etcd/cert.pem
    key-file: /etc/ssl/etcd/key.pem
    client-cert-auth: true
    peer-trusted-ca-file: /etc/ssl/etcd/ca.pem
    peer-cert-file: /etc/ssl/etcd/cert.pem
    peer-key-file: /etc/ssl/etcd/key.pem
    peer-client-cert-auth: true

  # fleet and locksmith know all members, so they go on while this machine's own is down.
  fleet:
    public-ip: "{{address}}"
    etcd-servers: https://10.0.0.101:2379,https://10.0.0.102:2379,https://10.0.0.103:2379
    etcd-cafile: /etc/ssl/etcd/ca.pem
    etcd-certfile: /etc/ssl/etcd/cert.pem
    etcd-keyfile: /etc/ssl/etcd/key.pem

  locksmith:
    endpoint: https://10.0.0.101:2379,https://10.0.0.102:2379,https://10.0.0.103:2379
    etcd-cafile: /etc/ssl/etcd/ca.pem
    etcd-certfile: /etc/ssl/etcd/cert.pem
    etcd-keyfile: /etc/ssl/etcd/key.pem

  update:
    mirror: https://updates.example.org
    group: stable
    reboot-strategy: etcd-lock

  units:
    - name: etcd2.service
      command: start
      drop-ins:
        - name: 30-certificates.conf
          content: |
            [Unit]
            ConditionPathExists=/etc/ssl/etcd/key.pem
    # fleet's API has no password, so it stays on its Unix socket.
    - name: fleet.service
      command: start
      drop-ins:
        - name: 30-certificates.conf
          content: |
            [Unit]
            ConditionPathExists=/etc/ssl/etcd/key.pem

write_files:
  # For etcdctl and locksmithctl in SSH sessions.
  - path: /etc/environment
    append: true
    content: |
      ETCDCTL_ENDPOINTS=https://{{address}}:2379
      ETCDCTL_CA_FILE=/etc/ssl/etcd/ca.pem
      ETCDCTL_CERT_FILE=/etc/ssl/etcd/cert.pem
      ETCDCTL_KEY_FILE=/etc/ssl/etcd/key.pem
      LOCKSMITHCTL_ENDPOINT=https://{{address}}:2379
      LOCKSMITHCTL_ETCD_CAFILE=/etc/ssl/etcd/ca.pem
      LOCKSMITHCTL_ETCD_CERTFILE=/etc/ssl/etcd/cert.pem
      LOCKSMITHCTL_ETCD_KEYFILE=/etc/ssl/etcd/key.pem
