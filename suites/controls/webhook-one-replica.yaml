# yaml-language-server: $schema=schema.json
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/webhook-one-replica}
spec:
  why: No pod can be created while the only pod of a mandatory webhook is down.
  experiment: failover/control-plane/3
  on: [kind]
  defect:
    # The webhook is the load balancer's HAProxy or Envoy. It allows every request, whose UID starts at byte 79.
    script: |
      image=$(docker inspect --format '{{.Config.Image}}' "$CLUSTER-external-load-balancer")
      docker save "$image" | on control-plane3 'ctr -n k8s.io images import -'
      on control-plane3 'mkdir /etc/policy; cd /etc/policy; cat >haproxy.cfg
        openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=policy -addext subjectAltName=DNS:policy.kube-system.svc \
          -keyout key -out crt
        cat crt key >pem' <<'END'
      global
        maxconn 100
      frontend policy
        mode http
        timeout client 1m
        bind :443 ssl crt /policy/pem
        option http-buffer-request
        http-request return content-type application/json lf-string '{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview","response":{"allowed":true,"uid":"%[req.body,bytes(79,36)]"}}'
      END
      on control-plane3 'cat >/etc/policy/envoy.yaml; chmod a+r /etc/policy/*' <<'END'
      static_resources:
        listeners:
          - address: {socket_address: {address: 0.0.0.0, port_value: 443}}
            filter_chains:
              - transport_socket:
                  name: tls
                  typed_config:
                    "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext
                    common_tls_context:
                      tls_certificates: [{certificate_chain: {filename: /policy/crt}, private_key: {filename: /policy/key}}]
                filters:
                  - name: http
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                      stat_prefix: policy
                      route_config: {}
                      http_filters:
                        - name: lua
                          typed_config:
                            "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                            default_source_code:
                              inline_string: |
                                function envoy_on_request(request)
                                  local body = request:body()
                                  local uid = body and body:getBytes(79, 36) or ""
                                  request:respond({[":status"] = "200", ["content-type"] = "application/json"},
                                    '{"apiVersion":"admission.k8s.io/v1","kind":"AdmissionReview",' ..
                                    '"response":{"allowed":true,"uid":"' .. uid .. '"}}')
                                end
                        - name: router
                          typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
      END
      case $image in
        *envoy*) set -- envoy --concurrency 1 -c /policy/envoy.yaml ;;
        *) set -- haproxy -db -f /policy/haproxy.cfg ;;
      esac
      k -n kube-system create deployment policy --image "$image" --replicas 0 -- "$@"
      container=$(k -n kube-system get deployment policy -o 'jsonpath={.spec.template.spec.containers[0].name}')
      k -n kube-system patch deployment policy -p "spec: {replicas: 1, template: {spec: {
        nodeName: $CLUSTER-control-plane3, volumes: [{name: policy, hostPath: {path: /etc/policy}}],
        containers: [{name: $container, volumeMounts: [{name: policy, mountPath: /policy}]}]}}}"
      k -n kube-system expose deployment policy --port 443
      k -n kube-system rollout status deployment/policy --timeout 2m
      k apply -f - <<END
      apiVersion: admissionregistration.k8s.io/v1
      kind: ValidatingWebhookConfiguration
      metadata: {name: policy}
      webhooks:
        - name: policy.example.com
          clientConfig:
            service: {namespace: kube-system, name: policy}
            caBundle: $(on control-plane3 'base64 -w0 /etc/policy/crt' </dev/null)
          admissionReviewVersions: [v1]
          sideEffects: None
          failurePolicy: Fail
          namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: NotIn, values: [kube-system]}]}
          rules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]
      END
  expect: {verdict: fail, because: "the mandatory admission webhook policy.example.com"}
