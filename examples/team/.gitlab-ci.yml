# `plan` has root on the hosts, and runs the commands of a merge request. Only the hosts' administrators may push branches.
.each-cluster:
  image: $ETCD_HA_IMAGE
  parallel:
    matrix:
      - CLUSTER: [staging, production]

plan:
  extends: .each-cluster
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_MERGE_REQUEST_PROJECT_ID
  environment: { name: $CLUSTER-plan, action: verify }
  script:
    - . ./write-keys.sh
    - etcd-ha plan -i "$CLUSTER.yaml" --prune

deploy:
  extends: .each-cluster
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  environment: { name: $CLUSTER }
  resource_group: etcd-$CLUSTER
  script:
    - . ./write-keys.sh
    - etcd-ha deploy -i "$CLUSTER.yaml" --yes --frozen-pki --prune

check:
  extends: .each-cluster
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  environment: { name: $CLUSTER-check, action: verify }
  script:
    - . ./write-keys.sh
    - etcd-ha status -i "$CLUSTER.yaml" --strict
    - etcd-ha backup prune -i "$CLUSTER.yaml" --yes
