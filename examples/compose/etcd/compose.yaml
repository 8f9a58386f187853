# Three etcd servers. `../images etcd` builds the image.
x-etcd: &etcd
  image: splitbrain-example/etcd
  restart: unless-stopped
  healthcheck:
    test: ["CMD", "etcdctl", "endpoint", "health"]
    interval: 5s
    timeout: 5s
    retries: 5

x-cluster: &cluster
  ETCD_DATA_DIR: /var/lib/etcd/data
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380

services:
  etcd1:
    <<: *etcd
    environment:
      <<: *cluster
      ETCD_NAME: etcd1
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd1:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd1:2379
    volumes:
      - data1:/var/lib/etcd

  etcd2:
    <<: *etcd
    environment:
      <<: *cluster
      ETCD_NAME: etcd2
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd2:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd2:2379
    volumes:
      - data2:/var/lib/etcd

  etcd3:
    <<: *etcd
    environment:
      <<: *cluster
      ETCD_NAME: etcd3
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd3:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd3:2379
    volumes:
      - data3:/var/lib/etcd

volumes:
  data1:
  data2:
  data3:

# A client waits for a lock, and its lease expires. etcd 3.4 later tells it that it has the lock.
# https://github.com/etcd-io/etcd/issues/11456
x-splitbrain:
  duration: 30s
  converge_within: 30s
  drivers:
    client1: &client { client: etcd, workload: lock, timeout: 15s, replicas: 2, target: etcd1 }
    client2: { <<: *client, target: etcd2 }
    client3: { <<: *client, target: etcd3 }
  workload: { think: 1s }
  nemesis:
    - { fault: pause, victims: client, from: 2s, every: 4s, lasting: [3s, 6s] }
