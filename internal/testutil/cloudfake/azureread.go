package cloudfake

import (
	"fmt"
	"net/http"
	"strings"
)

func properties(resource any) object { return resource.(object)["properties"].(object) }

func (m *azureMachine) configurations() []any { return properties(m.nic)["ipConfigurations"].([]any) }

// publics returns the IDs of the interface's IP configurations, by the name of their public address.
func (m *azureMachine) publics() map[string]string {
	all := make(map[string]string)
	for _, c := range m.configurations() {
		if public, ok := properties(c)["publicIPAddress"].(object); ok {
			all[strings.TrimPrefix(public["id"].(string), azurePublic)] = fmt.Sprint(m.nic["id"], "/ipConfigurations/", c.(object)["name"])
		}
	}
	return all
}

func (c *Azure) list(*http.Request) answer {
	all := []any{}
	if c.Unlisted > 0 {
		c.Unlisted--
		return ok(object{"value": all})
	}
	for _, other := range c.Others {
		all = append(all, other)
	}
	for _, m := range c.machines {
		m.nic["etag"] = m.etag()
		all = append(all, m.nic)
	}
	return ok(object{"value": all})
}

func (c *Azure) one(r *http.Request) answer {
	for _, m := range c.machines {
		if m.nic["name"] == r.PathValue("name") {
			m.nic["etag"] = m.etag()
			return ok(m.nic)
		}
	}
	return failed(http.StatusNotFound, "ResourceNotFound", "The interface was not found")
}

func (c *Azure) machine(r *http.Request) answer {
	if c.faults.Forbid == "Microsoft.Compute/virtualMachines/read" {
		return failed(http.StatusForbidden, "AuthorizationFailed", "The client does not have authorization")
	}
	nics := []object{{"id": azureGroup + "Microsoft.Network/networkInterfaces/nic-" + r.PathValue("name")}}
	return ok(object{"properties": object{"networkProfile": object{"networkInterfaces": nics}}})
}

func (c *Azure) kindOf(public string) AzurePublic {
	if kind, ok := c.Publics[public]; ok {
		return kind
	}
	return AzurePublic{"Standard", "Static", []string{"1", "2", "3"}}
}

// public describes a public address. The resource group has one of every name.
func (c *Azure) public(r *http.Request) answer {
	kind := c.kindOf(r.PathValue("name"))
	p := object{"publicIPAllocationMethod": kind.Allocation}
	for _, m := range c.machines {
		if id := m.publics()[r.PathValue("name")]; id != "" {
			p["ipConfiguration"] = object{"id": id}
		}
	}
	return ok(object{"sku": object{"name": kind.SKU}, "zones": kind.Zones, "properties": p})
}

// permissions follows https://learn.microsoft.com/rest/api/authorization/permissions/list-for-resource.
func (c *Azure) permissions(r *http.Request) answer {
	if !strings.HasSuffix(r.URL.Path, "/providers/Microsoft.Authorization/permissions") || r.FormValue("api-version") != "2022-04-01" {
		return failed(http.StatusNotFound, "ResourceNotFound", "The resource was not found")
	}
	return ok(object{"value": []object{
		{"actions": []string{"*/read"}},
		{"actions": []string{"microsoft.network/*"}, "notActions": strings.Fields(c.faults.Forbid)},
	}})
}

// SetState sets the provisioning state of all interfaces and routes until they are written again.
// What a failed operation has added stays listed (Azure/azure-powershell#14460).
func (c *Azure) SetState(state string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.machines {
		properties(m.nic)["provisioningState"] = state
	}
	for _, r := range c.routes {
		properties(r)["provisioningState"] = state
	}
}
