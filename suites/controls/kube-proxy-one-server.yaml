# yaml-language-server: $schema=schema.json
# Modelled on https://github.com/kubernetes-sigs/kubespray/issues/5520
apiVersion: recoup/v1
kind: Control
metadata: {name: controls/kube-proxy-one-server}
spec:
  why: A kube-proxy that uses only one API server routes no new Service while that server is down.
  experiment: failover/control-plane/1
  on: [kind]
  defect:
    script: |
      k -n kube-system get configmap kube-proxy -o yaml |
        sed "s|server: .*|server: https://$(address control-plane):6443|" | k replace -f -
      k -n kube-system delete pods -l k8s-app=kube-proxy
      k -n kube-system rollout status daemonset/kube-proxy
  expect: {verdict: fail, because: "kube-proxy on all nodes uses only"}
