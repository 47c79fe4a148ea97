# At least one object of each kind that the API server stores, in the order of their creation.
# Unless they say otherwise, they are named "specimen". Names stand for themselves in references.
- {kind: Namespace, metadata: {labels: {team: a}}}
- {kind: ConfigMap, data: {a: größe}, binaryData: {b: AP8=}, immutable: true}
- {kind: ConfigMap, metadata: {name: empty, annotations: {a: b}}}
- {kind: Secret, type: kubernetes.io/basic-auth, stringData: {password: hunter2-do-not-print}}
- {kind: ServiceAccount, imagePullSecrets: [{name: a}], automountServiceAccountToken: false}
- kind: Secret
  metadata: {name: token, annotations: {kubernetes.io/service-account.name: specimen}}
  type: kubernetes.io/service-account-token
- {kind: Service, spec: {ports: [{port: 80}]}}
- {kind: Service, metadata: {name: headless}, spec: {clusterIP: None, selector: {app: none}}}
- {kind: Service, metadata: {name: alias}, spec: {type: ExternalName, externalName: a.test}}
- kind: Service
  metadata: {name: balanced}
  spec: {type: LoadBalancer, externalTrafficPolicy: Local, selector: {a: b}, ports: [{port: 80}]}
- {kind: Endpoints, subsets: [{addresses: [{ip: 192.0.2.1}], ports: [{port: 80}]}]}
- {kind: EndpointSlice, addressType: IPv4, endpoints: [{addresses: [192.0.2.2]}]}
- {kind: Event, involvedObject: {namespace: specimen}}
- {kind: LimitRange, spec: {limits: [{type: Container, defaultRequest: {cpu: 10m}}]}}
- {kind: Node, spec: {unschedulable: true, taints: [{key: a, effect: NoSchedule}]}}
- kind: PersistentVolume
  spec:
    accessModes: [ReadWriteOnce]
    capacity: {storage: 7Gi}
    csi: {driver: example.com, volumeHandle: specimen}
    claimRef: {namespace: specimen, name: specimen}
- kind: PersistentVolumeClaim
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 7Gi}}}
- {kind: PriorityClass, value: 7}
- {kind: RuntimeClass, handler: a, overhead: {podFixed: {cpu: 1m}}}
- kind: Pod
  metadata: {labels: {app: single, hash: a}}
  spec:
    containers: &containers [{name: web, image: "web:1"}]
    serviceAccountName: specimen
    priorityClassName: specimen
    runtimeClassName: specimen
    topologySpreadConstraints:
    - {maxSkew: 1, topologyKey: a, whenUnsatisfiable: DoNotSchedule, matchLabelKeys: [hash],
       labelSelector: {matchExpressions: [{key: app, operator: Exists}]}}
    affinity:
      podAffinity:
        requiredDuringSchedulingIgnoredDuringExecution:
        - {topologyKey: a, labelSelector: {}, matchLabelKeys: [hash]}
      podAntiAffinity:
        preferredDuringSchedulingIgnoredDuringExecution:
        - {weight: 1, podAffinityTerm: {topologyKey: a, labelSelector: {}, mismatchLabelKeys: [hash]}}
- {kind: PodTemplate, template: &template {metadata: {labels: {app: a}}, spec: {containers: *containers}}}
- {kind: ReplicationController, spec: {replicas: 0, template: *template}}
- {kind: ControllerRevision, revision: 3, data: {a: b}}
- {kind: DaemonSet, spec: {selector: &selector {matchLabels: {app: a}}, template: *template}}
- {kind: Deployment, spec: {selector: *selector, template: *template}}
- {kind: Deployment, metadata: {name: paused}, spec: {paused: true, replicas: 0, selector: *selector, template: *template}}
- kind: ReplicaSet
  spec:
    selector: {matchLabels: {app: b}}
    template: {metadata: {labels: {app: b}}, spec: {containers: *containers}}
- {kind: StatefulSet, spec: {selector: *selector, template: *template}}
- kind: HorizontalPodAutoscaler
  spec: {maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: specimen}}
- {kind: Job, spec: &job {template: {spec: {restartPolicy: Never, containers: *containers}}}}
- {kind: Job, metadata: {name: indexed}, spec: {<<: *job, completionMode: Indexed, completions: 2, suspend: true}}
- {kind: CronJob, spec: {schedule: "0 0 29 2 *", jobTemplate: {spec: *job}}}
- {kind: CertificateSigningRequest, spec: {signerName: example.com/a, usages: [client auth]}}
- {kind: IngressClass, spec: {controller: example.com/a}}
- {kind: Ingress, spec: {defaultBackend: {service: {name: specimen, port: {number: 80}}}}}
- kind: IPAddress
  metadata: {name: 192.0.2.7}
  spec: {parentRef: {group: example.com, resource: things, name: a}}
- {kind: NetworkPolicy, spec: {podSelector: {}, policyTypes: [Ingress]}}
- {kind: ServiceCIDR, spec: {cidrs: [10.99.0.0/24]}}
- {kind: PodDisruptionBudget, spec: {maxUnavailable: 50%, selector: *selector}}
- {kind: ClusterRole, metadata: {labels: {part: a}}, rules: &rules [{apiGroups: [""], resources: [pods], verbs: [delete]}]}
- {kind: ClusterRole, metadata: {name: aggregated}, aggregationRule: {clusterRoleSelectors: [{matchLabels: {part: a}}]}}
- {kind: ClusterRoleBinding, roleRef: {kind: ClusterRole, name: specimen}, subjects: [{kind: User, name: a}]}
- {kind: Role, rules: *rules}
- {kind: RoleBinding, roleRef: {kind: Role, name: specimen}, subjects: [{kind: User, name: a}]}
- {kind: CSIDriver, spec: {attachRequired: false}}
- {kind: CSINode, spec: {drivers: [{name: example.com, nodeID: a}]}}
- {kind: CSIStorageCapacity, storageClassName: specimen, capacity: 1Gi}
- {kind: StorageClass, provisioner: example.com, parameters: {a: b}}
- {kind: VolumeAttachment, spec: {attacher: example.com, nodeName: absent, source: {persistentVolumeName: absent}}}
- {kind: VolumeAttributesClass, driverName: example.com, parameters: {a: b}}
- kind: MutatingWebhookConfiguration
  webhooks: &webhooks
  - name: a.example.com
    admissionReviewVersions: [v1]
    sideEffects: None
    clientConfig: {service: {namespace: specimen, name: specimen}}
    rules: &nothing [{apiGroups: [absent.test], apiVersions: [v1], operations: [CREATE], resources: [things]}]
- {kind: ValidatingWebhookConfiguration, webhooks: *webhooks}
- {kind: ValidatingAdmissionPolicy, spec: {matchConstraints: {resourceRules: *nothing}, validations: [{expression: "true"}]}}
- {kind: ValidatingAdmissionPolicyBinding, spec: {policyName: specimen, validationActions: [Deny]}}
- kind: CustomResourceDefinition
  metadata: {name: specimens.example.net}
  spec:
    group: example.net
    scope: Namespaced
    names: {kind: Specimen, plural: specimens}
    versions:
    - {name: v1, served: false, storage: true, schema: &schema {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
    - {name: v2, served: true, storage: false, schema: *schema}
- {kind: Specimen, spec: {a: [1, 2.5]}}
- {kind: Lease, spec: {holderIdentity: a}}
- {kind: DeviceClass, spec: {selectors: [{cel: {expression: 'device.driver == "a"'}}]}}
- {kind: ResourceClaim, spec: &devices {devices: {requests: [{name: a, exactly: {deviceClassName: specimen}}]}}}
- {kind: ResourceClaimTemplate, spec: {spec: *devices}}
- kind: ResourceSlice
  spec:
    driver: example.com
    allNodes: true
    pool: {name: a, resourceSliceCount: 1}
    devices: [{name: a, attributes: {b: {int: 1}}, capacity: {c: {value: 1Gi}}}]
- {kind: PriorityLevelConfiguration, spec: {type: Limited, limited: {limitResponse: {type: Reject}}}}
- {kind: FlowSchema, spec: {priorityLevelConfiguration: {name: specimen}}}
- {kind: ResourceQuota, spec: {hard: {pods: "50", secrets: "9"}}}
- kind: APIService
  metadata: {name: v1.specimen.test}
  spec: {group: specimen.test, version: v1, groupPriorityMinimum: 1, versionPriority: 1}
